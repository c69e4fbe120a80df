// Package coordinator runs requests. It brings one operation on one key to the key's soft primary and replicas,
// counts their answers, and completes the request. The work is done in layers, each of which imports only those
// below it:
//
//	coordinator  passes requests, messages and events to their layer
//	txn          transactions and journals
//	reread       runs programs that only read, without claims
//	writes       routes, queues and runs the writes of single keys
//	logged       runs requests on a replicated log
//	reads        reads R replicas and repairs them; answers and merges as a replica
//	replicate    makes a version and brings it to W replicas; it and reads do not know each other
//	repeat       submits a request again after an attempt that has stored nothing
//	judge        says whether a copy may answer a read
//	nodestate    what the node knows between requests
//	quorum       preference lists, fallbacks and tallies (cluster/quorum)
//	inflight     the requests that wait, and their timers
//
// Package message has the errors and the bodies that the layers share.
//
// A request is a small state machine. Submit, messages, lost connections and timers move it, on whichever goroutine
// they come. One goroutine turns the wheel of the timers, and each transaction that waits has one. All methods of
// Coordinator may be called concurrently.
//
// # Other rings
//
// Requests carry the epoch of the ring by which they were made. A node with a newer ring serves them if the
// partition has not changed since, and answers WrongEpoch otherwise. A node with an older ring serves the
// partitions that it stores by its own ring, and answers WrongEpoch to the rest. Options.NewerRing tells the
// node that is behind. The client notices nothing:
//
//   - A read asks other replicas. If there are none, it begins again by the ring that has come (SetRing wakes
//     it), or after inflight.RingWait when the other node is behind.
//   - A forwarded write that was refused has not run, and is routed again.
//   - So is a write that waited for the disk or a quorum while its partition changed: Apply looks at the ring
//     last.
//   - A write that is stored and waits for acknowledgements is counted by the new ring (recount). Nodes that
//     have it and are still replicas count; the others get it. It does not run again.
//
// Only when time is over does the client get ErrChanging, or ErrTimeout for a write that has run.
//
// # Invariants
//
// One ring is set at a time. Each layer names its own invariants, and checks them in the build with the tag
// invariants.
package coordinator
