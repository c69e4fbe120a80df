// Package blocking runs the commands that wait for elements: BLPOP, BLMOVE, BZPOPMIN, XREAD and their relatives.
//
// Redis keeps a list of blocked clients for each key, and serves the first one in the same step as the push. In a cluster
// the push and the client may be at any two nodes, and no node has that list. So a blocked client polls. Each node
// announces its oldest client of a key, which forms the key's queue (of clients, not of elements), and a write wakes the
// oldest of all (package pubsub). That order only says who tries first. An ordinary transaction takes the element, and
// each client also polls once a second. So a lost wake-up delays a client, but loses nothing.
//
// # Example
//
// A client of node A sends BLPOP jobs 0. Later a client of node B sends RPUSH jobs x.
//
//	A  Client.Start makes a waiter (the state machine of one blocked command)
//	A  a pass (one poll of all its keys) reads the length 0, so the waiter joins the queue of jobs
//	B  stores x, and notifies the nodes that wait for jobs
//	A  the next pass reads the length 1, and the waiter takes x by a transaction
//	A  replies, and keeps a delivery (an unacknowledged message) until the client sends more, or for a moment
//
// A waiter is idle, looking or taking (waiter.go). It needs no goroutine. Its reads may be glances (local reads without
// a quorum). So its timeout waits until a quorum has shown the keys empty, for a second at most (waiter_timeout.go).
// A waiter that is out of turn defers to earlier clients (waiter_defer.go).
// Waiters on one list share transactions (group commit; waiter_group.go).
// On a replicated log, a pipelined pop that finds its element needs no waiter (delivery_series.go).
//
// # Invariants
//
//   - An element returns to its key if the connection ends before its socket has taken the reply (delivery.go). With
//     sloppy quorums a second node keeps a copy meanwhile, and returns it if this node dies.
//   - No later command takes the element of a waiting client. A command on an awaited key first yields: it waits until
//     the key is empty or its earlier clients have left, for a second at most (yield.go). A client that waits for
//     several items at once (BLMOVEM EXACTLY) has no such claim; see waiter.standsAside.
//
// # Concurrency
//
// A Client belongs to the event loop of its connection, which it knows only as a Session. The comment of Session is
// the contract between the two. Any goroutine may use Shared.
package blocking
