// Package writes brings a command to the soft primary of its key, keeps the order of the commands there, and runs
// the writes of single keys.
//
// A command that has arrived is a Job. The job of a transaction goes on to package txn, through Transactions. Any
// other job has a write, which passes the states below. Besides a client (write_client.go), a transaction can ask
// for a write (probe.go), and so can the read of a large collection (query_view.go).
//
// # The life of a write
//
// With N=3 and W=2, a client of node A writes a key whose preference list is B, C, A:
//
//	A  Submit: B is the first replica that can be reached, so it is the soft primary
//	A→B Write: the command itself
//	B  under the key's lock: read, run the operation, make the version, store
//	B→C Replicate: the object.  B→A Replicate: the object and the client's reply
//	A  merges; its copy and B's are two, so it answers its client here
//	C→B, A→B ReplicateAck
//
// If A is no replica, B sends a WriteReply after C's acknowledgement. If A is the soft primary, it
// answers its client after the first acknowledgement.
//
// If B fails before its answer, A hands the write to package retry (lost.go). If the client gives up, A withdraws
// it (forward_withdraw.go). After a stall, B reads the withdrawals first (job_stall.go).
//
// A soft primary whose disk refuses writes has written nothing. A then sends the write to the next
// replica, to each once, and in sloppy mode to fallbacks. It does the same at a local level, if a soft primary in
// another data centre cannot reach the replicas in that of A.
//
// At the soft primary a write is in one of these states:
//
//	state           it waits for                                         next
//	applying        the key's lock, an earlier write, the disk           applying repairing awaiting-reach leading electing expiring reading confirming replicating committing done
//	repairing       other replicas, to replace a damaged local record    applying done
//	awaiting-reach  news about which nodes are up                        applying done
//	leading         the partition's lead, or the node that has it        applying leading done
//	electing        a term, or the journal, for a strict key             applying done
//	expiring        the clocks of earlier leaders, to pass a deadline    applying done
//	reading         a quorum, before the operation runs                  applying done
//	confirming      a quorum that holds the value which the reply tells  applying done
//	replicating     acknowledgements of the stored object                applying done
//	committing      the replicated log, if the key has one               done
//
// A runner runs its operation, and a replication sends the object and counts the acknowledgements. Each
// partition of a transaction has both, too.
//
// A write applies again when the partition has changed, when it has read what it needed, or when a
// replica holds something that the write has not seen (see below).
//
// # Order of writes
//
// Writes of one client to one key take effect in the order in which it sent them. On the way to the soft
// primary a write may follow another one only on the same path (route_order.go). At the soft primary a
// write that needs more than one run holds its key, and later writes wait in a queue (queue.go). The time behind
// the claim of a transaction does not count towards their timeouts (queue_wait.go).
//
// # Hot keys
//
// The writes of a key that is written repeatedly wait in its queue until the turn ends (queue_batch.go). Waiting
// writes then run like the steps of one transaction, and share a record and a message (txn/write_batch.go). That
// includes transactions and scripts on that key alone. The replies for another replica travel with the object.
//
// A run without effect on such a key does not enter the state confirming. A batch repeats it, and sends a
// digest. Later writes may have run by the time that a replica shows a missed version, so it ends in ErrTimeout.
//
// # Collections
//
// A small collection is an object like any other. A write to a large one sends the head and the edited
// elements, and a read gets heads as answers (reads/read_heads.go):
//
//   - If the heads are equal, the operation runs on the local pages, as far as memory has them.
//   - Otherwise a client's read goes on as a query (query.go), on a snapshot at one replica. That replica
//     confirms the snapshot like a write without effect. Long replies continue from the snapshot.
//   - A write whose quorum has other heads asks further replicas. If those differ too, it exchanges the
//     elements that differ (write_reconcile.go), within the state reading or confirming.
//
// A run on many elements gets the time that it needs (write_long.go).
//
// An edit never runs again after it was stored. If stale replicas leave it too few acknowledgements, it
// ends with ErrTimeout.
//
// # Why the last acknowledged write remains
//
// Timestamps decide between concurrent versions, and clocks differ. So a write that means to replace
// everything travels as Covering. A replica that holds a version which the object does not cover merges the
// two, and answers Stale with the result, which is no acknowledgement. If the other acknowledgements are too
// few, the write has a second run, on the local copy merged with what stale replicas hold (writeOp.amend):
//
//   - A write that replaces whatever is there stays the one version it was, and is made to cover what was
//     found (writeOp.cover). A version that is newer wins; then the write ends in ErrTimeout.
//   - An operation that depends on the value runs again. It sees what is there without its first effect,
//     and gets a timestamp after all of it.
//   - Where a later write has replaced the first run's effect already, nothing runs again and the first
//     reply stands: a new version would come after that later write. A replica that never held this write,
//     but the one that replaced it, acknowledges it only if no unseen sibling stands beside (reads.hasUnseenSibling).
//
// If 2W>N and the mode is strict, any two writes meet at one replica. So a write that began after another
// one was acknowledged ends up covering it, or is not acknowledged.
//
// A soft primary that is not the first replica of the key has passed over another replica, which may know
// nothing of it and run operations on its own copy. So the write is acknowledged only when that replica has
// it, has said that it is too busy, or is lost, which it notices by itself
// (replicate.Replication.passedOver).
//
// A run without effect (SETNX of a key that exists) tells a value to its client. So it is answered only when a
// quorum holds what the run saw (the state confirming).
//
// # Admission
//
// Package owner says whether a write or a step of a transaction may run on the local copy, or needs the lead,
// a term or a quorum first. writeOp.getGrant and txn.workingCopy.getGrant ask it. The rest is carried out here:
//
//   - A write that needs the lead waits for it, and holds its key. If a replica before this one has the lead
//     and can be reached, the write goes there (write_wait.go).
//   - A write holds its grant until its replication can be found. If the lead goes after that, the object moves
//     with it, and the operation does not run again (replicate/handover.go).
//   - A node that is about to stop gives up its leads, and finishes what it has begun, before it says so.
//
// # Strict keys
//
// A write in strict mode at a majority makes its key strict, and every write of a strict key runs as
// strict. It needs the lead and a term of the partition (package term), and passes the usual states:
//
//   - It reads a majority first (wire.Collect), unless the leader knows the key (owner.Table.Admit).
//   - Its object has the term. A replica that has promised a later one answers Superseded. No write has a
//     second run, so the client gets ErrTimeout if too few acknowledge.
//   - A run without effect replicates too: it carries a record of an earlier term into its own, or
//     repeats the record. Only a key that is not strict is confirmed by a read. Job.Unconfirmed has its errors.
//   - A read need not carry a record that a majority vouches for (writeOp.mayKeep).
//   - The leader decides by its own clock that a key has expired, and writes a tombstone. After a deadline of an
//     earlier term it first waits for the clock skew (write_expiry.go).
//   - A replica that has missed a part of a collection pulls it from the leader (gaps).
//
// A read needs no leader if a majority vouches for one version that has not expired, and their journals
// have no later one (nodestate/journal.go). Otherwise it goes on as a query, which the leader confirms like a
// run without effect.
//
// # Invariants
//
// A write makes only the transitions of its table. A job is released once, and so is the hold of a key.
package writes
