// Package logged runs requests on the replicated log of a partition; see package replog.
//
// The leader runs an operation on the newest state of its key, and proposes the effect as an entry. The reply waits
// until that entry is committed. No key has a replication, a hint or a link.
//
// # Three ways to the log
//
//	a burst        runs commands of one client at once and in their order, with one wait for all (burst.go)
//	               or the steps of a short transaction (program.go)
//	a write        of package writes may wait first: for the lead, a claim or the disk
//	a transaction  of package txn may wait too, and has the keys of a partition in one entry
//
// Each of them has a Run (run.go), makes its versions with a replicate.Runner, and ends with Coordinator.Await (wait.go).
// A read is a burst of one command at the leader. A follower reads its store after a read index (read.go). A node without a copy
// asks one of them (read_remote.go). If none can run at once, the read becomes a query. A request that asks for more than a majority waits for that afterwards (level.go). A read that
// asks for less waits only for the local applier (read_stores.go).
//
// A transaction that writes, and uses several partitions, votes by their journals first (run_journal.go). All other runs wait for the
// keys that these hold.
//
// # Invariants
//
// A run is admitted before it relies on a record, and takes its index before it unlocks its keys. Its reply waits until
// all entries that it has written or seen are committed, and a majority has confirmed the term since the command arrived.
// Each refusal comes before the index. Afterwards the only error is op.ErrTimeout, unless another entry is committed
// in its place. Then the run has had no effect, and is repeated. A write that may be retried signs its entry (inquiry.go).
//
// All methods of Coordinator may be called concurrently.
package logged
