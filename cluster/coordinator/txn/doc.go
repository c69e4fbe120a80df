// Package txn runs transactions: EXEC, scripts, and commands on several keys.
//
// A transaction is a program (op.Programs) in a writes.Job. It runs at the soft primary of its first key, and may
// run several times. The steps of a run change working copies (copy.go). The copies at one soft primary are a branch.
//
// # Start
//
// planStart (start.go) chooses one of three ways:
//
//	atOnce    The program runs under the locks of its keys. If it would have to wait, the run is dropped.
//	inGroup   A short transaction on several keys then waits with all others of its keys. They run as
//	          one program, and share their messages and their outcome (group_*.go).
//	byItself  Any other transaction gets a goroutine of its own. So does one that leaves its group.
//
// Before the first two, it reads its records from the disk, all at the same time (warm.go).
// The queue of a hot key also runs its writes as one transaction, at once (write_batch.go).
//
// # Wait
//
// Groups and single transactions wait in the same loop (detached.go). It repeats the run until one commits.
//
//   - A script that is likely to only read first runs without claims (detached_reread.go, package reread).
//   - A run holds its keys by claims. It waits for claims only before the program, in the order of node ids,
//     so no two runs wait for each other. A step takes any other key if that is free. Otherwise the run is
//     dropped, and the next one claims that key first. A group begins without the claims of other nodes.
//   - Steps travel to the branch of their key (branch_remote.go, branch_serve.go). Scripts, groups and strict pops go
//     on with a guess of each reply, and check all guesses in one round (detached_guess.go, detached_postpone.go).
//     A pipeline in a group needs no guess: it gets its replies after the last program (group_defer.go).
//   - A read needs no record if the client's node has previewed the present version (copy_preview.go).
//   - All branches see the time of the run's first step (instant.go).
//   - A run that meets a key just after a deadline of an earlier leader waits without claims (expiry.go).
//   - A step that depends on a value needs the lead and a quorum, like any write. A probe gets them (copy_probe.go).
//   - A claim ends with its lease or its connection. The run goes on, and commits if its keys are unchanged.
//     After a conflict, a long script gets a longer hold (detached_lease.go).
//
// # Commit
//
// planCommit (plan.go) chooses one of two ways:
//
//	directly    All branches store and replicate their effects at the same time, one write for each partition
//	            (branch_commit.go). The source of a move commits last. If a branch is lost, the client gets
//	            ErrTimeout, unless redos complete the run (detached_redo.go).
//	by journal  A run that writes a strict key and uses another key votes first, and then applies (journal_run.go,
//	            package journal). After a failure any node finishes it. No such run commits in a lull (lull.go).
//	            Large ones take turns (journal_room.go).
//
// Where the program's node completes their quorums, a vote and a commit take one round trip each (inflight.Rider).
// Where the client's node completes the quorum of a run in one partition, it replies by itself (journal_ride.go).
// A group on several nodes replies after the votes (group_early.go).
// A transaction that may be retried signs one of its keys (sign.go). Events follow the commit (change.go), and so
// do messages (publish.go).
//
// # Invariants
//
// No reply or error rests on a guess. A run that has stored effects is never repeated. A branch passes its states
// in order (branch_state.go), gets each outcome that it waits for once, and gives its working copies back once.
package txn
