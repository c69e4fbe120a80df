// Package transfer executes the transfers that a ring lists: partitions move from node to node
// while both serve, and a node deletes its copy when it is not needed any more.
//
// # The life of a transfer
//
// The ring lists every transfer with its step; this package only advances the steps. The node that
// receives a partition (To) drives the transfer. Where no node receives it, the node that gives it
// up (From) does. The first reachable voter handles transfers and members whose nodes are gone. All
// state is in the ring: a restarted driver begins the work of the present step again.
//
//	Waiting   the driver changes the ring to Copying, for a batch of partitions at a time
//	Copying   1. barrier: From has adopted that ring, and its earlier writes have ended;
//	             from now on every write that From gets is also sent to To
//	          2. To copies all data of From, and compares until nothing differs
//	          3. the driver changes the ring to Switched, or finishes where no node leaves
//	Switched  4. barrier: From has adopted that ring, so no read uses From by an older one
//	          5. To compares once more, copies the writes that only From got meanwhile,
//	             and answers reads from now on
//	          6. barrier: all other reachable replicas have adopted that ring;
//	             the driver finishes the transfer
//	(gone)    7. From finds data of a partition that the ring does not give it: it sends the
//	             replicas what they may lack, and drops the partition
//
// If From was declared dead, To is in the table from Copying on, answers no reads, and is filled
// from the other replicas. If there is no From, To copies from as many replicas as are needed to
// have every acknowledged write. If there is no To, From sends the others what they lack.
//
// # Invariants
//
//   - To has all data of From before Switched. So a reader that asks To instead of From sees every
//     write for which From's acknowledgement counted.
//   - No data is dropped that a replica lacks: all replicas are reachable and have taken the data
//     before Drop. Drop checks the ring once more, under the lock that adopts rings, and does
//     nothing if there were writes since. A node with an old ring may be a replica again without
//     knowing it, and may have acknowledged those writes. A node that was a replica by the old ring
//     and has handed over since had to pass the data on before it could drop it.
//   - No tombstone of a partition is collected while a transfer of it is beyond Waiting, or while a
//     node still has data to drop (merkle, Unsteady). So a copy that was not up to date for a
//     while restores no deleted values.
//
// # Failures
//
// Every change of a step names the ring that it is based on, and is refused if that has changed
// (ring.ErrStale). Then the driver decides again. Failed work is repeated after a pause that
// doubles, with jitter.
//
// If the driver of a Copying transfer is unreachable for Options.Patience, the transfer goes back
// to Waiting, so that writes of the partition need one acknowledgement less. When it begins again,
// a comparison finds the data that To has already. A Switched transfer waits for its driver,
// because both nodes have all data.
//
// # Pace
//
// A node copies at most Options.Moves partitions at a time, and drops as many. More may be beyond Waiting, up to a
// window: a change of the ring costs more than the move of an empty partition. The window doubles
// while batches finish quickly, and shrinks when they take long. While there are clients, a driver
// changes the ring at most a few times a second, and combines all steps that are due. It waits up to a
// second for transactions that earlier rings have held up (Options.Prepare).
//
// Both nodes of a copy spare their clients; see package pace. A paused ring begins and copies
// nothing; Switched transfers still finish.
//
// A Driver's methods may be called concurrently. Close ends its goroutines.
package transfer
