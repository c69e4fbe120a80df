// Package txn runs transactions and scripts, and the batches of writes of hot keys.
//
// It gets a writes.Job, runs its program, and finishes the job. planCommit decides how each run commits (plan.go).
// The states of a branch are in branch_state.go.
//
// # Transactions
//
// A request with the operation op.Transaction runs a program (op.Programs) at the soft primary of its key. The
// program's steps change working copies; those at one soft primary are a branch. The first run holds the
// locks of its keys. If it would have to wait, a goroutine runs the program again, under claims:
//
//   - Declared keys are claimed before the run, node after node in the order of their ids. An undeclared key
//     is taken only if no other claim wants it. Otherwise the run is dropped, and the next one claims all keys
//     that it has used.
//   - A script guesses the replies of other nodes, which check them later in one round (detached_guess.go).
//   - Short scripts with the same first key share a run (group_commit.go).
//   - A step that depends on the value needs the lead and a quorum like any write. A probe gets them. The
//     branch keeps the grant until it commits, and until what it has only read is confirmed. If a lead is refused
//     meanwhile, the run gives way (message.ErrGaveWay).
//   - A claim ends with its lease or its connection. The run goes on, and commits if its keys are unchanged.
//     Scripts that wait behind an expired claim run without a claim, too. After a conflict the claims are
//     prolonged for as long as the program needs (detached_lease.go).
//   - A flush takes effect during the run, under its claims (flush.go).
//   - Several branches commit at the same time, and only while all claims have time left. Each then stores
//     its effects even if another node has written meanwhile; the client gets ErrTimeout. A program that
//     moves data has its source commit last.
//   - The effects of a partition replicate as one write, with the digests of keys that were only read. If
//     too few replicas have the same digests, probes confirm these keys before the reply.
//   - A stored transaction never runs again. After Stale, keys that it has replaced unread get the second
//     run of a single write. For other keys the client gets ErrTimeout.
//   - If it is unknown whether a branch has committed, the client gets ErrTimeout, unless the program has
//     given its keys redos (detached_redo.go).
//
// A run that writes a strict key and uses another key commits by journal instead (package journal):
//
//   - Its branches vote and apply (journal_branch.go), as the node of the program tells them (journal_run.go).
//   - A leader takes over the journal before any strict operation. Operations on the keys of its entries
//     wait in the state electing (journal.go).
//   - No run commits while the cluster begins a backup (lull.go).
//   - After a failure any node finishes the run from its entries (journal_finish.go, journal_watch.go).
//   - Short transactions that wait for keys of one slot share a run (group_commit.go).
//
// A transaction that may be retried signs one of its keys (sign.go).
//
// A program that only reads one slot can run at R replicas instead; see op.Snapshot.
//
// # Invariants
//
// A branch passes its states in order, gets each outcome that it waits for once, and gives its working copies
// back once.
package txn
