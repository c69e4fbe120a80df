// Package txn runs transactions: EXEC, scripts, and commands on several keys.
//
// Redis makes them atomic by running nothing else meanwhile. Here the keys may have different soft primaries (the
// replicas that run their writes), and a script names its keys only as it goes. So a transaction is a program (its body,
// op.Programs) that one node runs against working copies (private, buffered versions of the keys; copy.go). A step is one
// operation on one key. The working copies at one node are a branch (a participant). Nothing is stored until the program
// has ended, so a run (one attempt) that meets a conflict is dropped, and the program runs again. Only a plain flush
// takes effect within a run (flush.go).
//
// # Example
//
// A client sends RENAME a b. Both keys are strict (linearizable). Node A leads the partition of a, and B that of b.
//
//	A    tries the program under the locks of its keys. It needs B, so the run is dropped
//	A    claims a, and has B claim b (a claim is a lock with a lease)
//	A    runs the steps: it reads and deletes a, and the branch at B puts b
//	A,B  vote (prepare): each stores its effects as an entry in its partition's journal (intent log), at a majority
//	A,B  apply the effects, and drop their entries
//
// The votes are the commit point. No node stores a decision, so if A dies, any node can read the entries and finish the run.
//
// # Start
//
// Most transactions are short, and have all their keys at one node. planStart (start.go) chooses the cheapest way:
//
//	atOnce    The program runs on the event loop, under the locks of its keys. If it would wait, the run is dropped.
//	inGroup   A short transaction then waits with all others of its keys. They run as one program, and share their
//	          messages and their outcome (group commit; group_*.go).
//	byItself  Any other transaction gets a goroutine of its own. So does one that leaves its group.
//
// Before the first two it reads its records from the disk, all at once (prefetch; warm.go). Single writes that have
// queued up for one hot key also run as one transaction (write_batch.go).
//
// # Runs
//
// A group or a single transaction on its goroutine is detached (detached.go). It repeats the run until one commits. Each
// run is a new value (detached_run.go), and detached keeps only what the earlier ones have shown.
//
//   - A run waits for claims only before the program, in the order of node ids, so there is no deadlock. A step takes any
//     other key if that is free. Otherwise the run is dropped, and the next one claims that key first.
//   - A claim ends with its lease or its connection. The run goes on, and commits if its keys are unchanged (optimistic
//     validation). After a conflict, a long script gets longer leases (detached_lease.go).
//   - Steps travel to the branch of their key (branch_remote.go, branch_serve.go). A script goes on with a guess of each
//     reply (speculation), and checks all guesses in one round trip (detached_guess.go).
//   - A step that depends on a value needs the lead (ownership of the partition) and a quorum, like any write. A probe
//     (a quorum read that may write back) gets them (copy_probe.go).
//   - A read loads nothing if the client's node has a preview (an optimistic read) of that version (copy_preview.go).
//   - A script that is likely to only read first runs without claims (detached_reread.go).
//   - A run that lists keys and writes keeps all other strict writes waiting (pause.go). With a replicated log, one
//     that lists and only reads runs on an image of the local copy (pause_logged.go).
//   - All branches see one instant (read timestamp), so they agree on which deadlines (expiry times) have passed
//     (instant.go). A run may have to wait out the clock skew to an earlier leader (expiry.go).
//
// # Commit
//
// planCommit (plan.go) chooses one of two ways:
//
//	directly    All branches store and replicate their effects at the same time, one write for each partition
//	            (branch_commit.go). If a branch is lost, the client gets ErrTimeout, unless redos (idempotent repeats)
//	            complete the run (detached_redo.go).
//	by journal  A run that writes a strict key and uses another key commits in two phases, as in the example
//	            (journal_*.go). It waits during a lull (quiescence before a backup; lull.go).
//
// Replies ride (piggyback) on the messages that replicate the effects, which saves a round trip (journal_ride.go). A
// transaction signs one of its keys (an idempotency token; sign.go), so that a retry can tell whether it has run. Keyspace
// events follow the commit (change.go), and so do messages (publish.go).
//
// # Invariants
//
// No reply or error rests on a guess. A run that has stored effects on its keys is never repeated. A branch passes its states
// in order (branch_state.go), gets each outcome that it waits for once, and gives its working copies back once.
//
// # Concurrency
//
// One goroutine at a time uses a transaction and its local branch. Any goroutine may call the methods of Coordinator.
package txn
