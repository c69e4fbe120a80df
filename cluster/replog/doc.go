// Package replog runs the replicated log of a partition in a node.
//
// Package raft has the rules, the engine has the entries (storage/entries.go), and a replica.Log has the overlay and
// applies the entries. A Log connects these three with each other, with the other replicas, and with the requests.
//
// # The life of a write
//
//	run, err := log.Admit(term, partitions)             // after an error: AwaitAdmission, or go to Leader
//	...                                                 // a replica.Task or Group runs, with &run as its Proposer
//	mark := run.Mark(scratch.Pending())                 // also if the run has had no effect
//	if log.Await(mark, session, id) == Pending {        // then session.Decided(id, outcome) follows
//
// The reply leaves once the mark is Done. It waits for no flush.Position: a majority of the disks has the entry then,
// and this node's disk need not be among them. After Void the command has had no effect, and may run again.
//
//	leader    the turn ends: one batch for the engine, and one message for each follower (turn.go, peer.go)
//	follower  the turn ends: one batch for the engine; after the flush, one acknowledgement
//	leader    the turn of that message ends the waits (wait.go)
//	all       the applier stores the committed entries, and the tail drops those that nobody needs any more (apply.go)
//
// Under load the entries of several turns share these steps (pace.go, apply_rest.go).
//
// An entry crosses to another data centre once (relay.go). A long entry reaches the disks in pieces before it has
// an index (prepare.go).
//
// # The life of a read
//
//	mark, err := log.BeginRead(partitions) // one serves all commands that have arrived before it
//	...                                    // log.Store().TryRead, Read or NewView
//	mark = mark.Seen(scratch.Pending())
//
// Its reply waits like that of a write. A session joins the marks of a packet (Mark.Join), and waits once for all.
//
// A follower reads its store, after the mark of BeginKeyRead is Done (read_follower.go). A majority of replicas that Vouches
// needs no leader.
//
// # Retries
//
// A write that may be retried signs its entry with its name and its reply (signature.go). After a failure the client's node
// inquires about that name, which also bars it (inquiry.go).
//
// # Who leads
//
// Packages election and term choose the leader. The log campaigns in the term of this node's tenure, and resigns when
// that ends (lead.go). So entries and records have the same terms. A request first gets the lead and the tenure from
// package owner, and then waits with AwaitAdmission until the log serves. The log itself wants a leader only for a hole,
// a lost vote, a horizon or a move.
//
// # Full disks
//
// The leader refuses writes that free no space unless a majority has some (space.go).
//
// # Holes
//
// A replica that has jumped, or whose store has lost records, compares that store with others (hole.go). After a jump
// it compares only the keys that it has missed (missed.go). Meanwhile it
// acknowledges and applies new entries, and pulls each large collection whose base it lacks. If it gets the lead, it passes
// that on to a replica without a hole. repair.go has the rules for all other repair, and for tombstones.
//
// # Moves
//
// The leader leads the members of the log to the replicas of the ring (SetTarget). Each step of a move waits for that (move.go).
//
// # Several partitions
//
// The logs of a node form a Set. Each has its own leader and indexes. They share turns and ticks (tick.go), and so flushes and system calls. A
// transaction on several of them votes and applies by entries (AdmitDecided); package journal has its rules.
// A doubling gives each log an heir (division.go).
//
// # Concurrency
//
// All methods may be called concurrently, and only those with a context block. Those for requests neither write nor send:
// EndTurn does, so a turn has to end after Propose, BeginRead, Run.Mark and Sync.
//
// Log.mu is the partition's mutex. It comes after the locks of the keys, and is never held during I/O, a wait, or a call
// of a Waiter. Each Log has three goroutines: the applier, one for holes, and one for writes that may block.
package replog
