// Package inflight keeps the requests that wait, and wakes them. It knows nothing of rings or keys.
//
// A request adds itself to the Table, and sends its id with its messages. Answers, lost connections and Timers find
// it by that id, on any goroutine. There are three ways to wait:
//
//   - A Waiter is a state machine that takes each of these events.
//   - A parked request waits for no message, and is resumed once (Table.Park).
//   - A goroutine of Tasks blocks in a Call, until one node answers, or its writes bring the answer (Rider).
//
// Table, Timers and Tasks may be used concurrently.
//
// # Bounds
//
// The requests that wait, for other nodes or for the disk, are bounded in number and bytes; more are refused
// with ErrOverloaded. Package admission keeps the requests of clients far below these bounds. Each request has a
// deadline, which counts from its sending, and which only package deadline moves. It does nothing after that, or
// once its sender may have given up (quorum/contact.go). Objects of
// other nodes are merged however late they are: their writes may have been acknowledged. Buffers that have
// grown beyond 64 KiB are not kept.
//
// # Invariants
//
// A table without requests counts no bytes, and the wheel counts all its timers.
package inflight
