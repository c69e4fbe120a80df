// Package pipeline runs the commands of one connection, and puts their replies in order.
//
// Redis runs one command after another, each to its end. Here most commands wait for a quorum. A server that waited
// with them would take one round trip for each command of a pipeline. So a Pipeline starts many commands at once, and
// keeps up the illusion that they ran in turn: replies come in their order, and so do effects. It never blocks.
//
// Its Session decides whether the next command may start, and calls Start. This package decides how that command runs.
// It reads no socket, and knows neither admission nor how a session finds out that its client has left.
//
// # Example
//
// A client sends SET a 1, GET b and GET a in one packet (input that arrives together), without Shared.Ordered. This
// node can answer b from memory, and needs another node for a.
//
//	turn 1   SET a goes to the cluster, and is parked (in flight). It takes entry 0 of the Queue (reorder buffer)
//	         GET b completes at once. Its reply waits in entry 1
//	         GET a is deferred (queued behind the write of its key), and takes entry 2
//	turn 2   the quorum of SET a has answered. The pipeline submits GET a
//	turn 3   GET a is complete. One system call sends all three replies
//
// A turn is one iteration of an event loop.
//
// # Where a request waits
//
//	          socket
//	            │  for room: few parked commands, little unread output, memory    package server
//	            │  for admission, behind other clients                            package server
//	─ Waits ────┼──────────────────────────────────────────────────────────────────────────────────
//	            │  for a flush or a snapshot of its database                      start_flush.go
//	            │  for all earlier commands, if it needs their order              order.go
//	─ Start ────┼──────────────────────────────────────────────────────────────────────────────────
//	   ┌────────┼─────────┐
//	series   deferrals  workers   for the end of its packet; for an earlier command on its key; for a goroutine
//	   └────────┼─────────┘
//	     Requests.Submit          for the leader, and a quorum                    package coordinator
//	            │
//	          Queue               for the replies to earlier commands             queue.go
//	            │
//	          Output              for the end of the turn, and of its packet      output.go
//	            │                 for the flush of the log that it tells of       disk.go
//	          socket
//
// No wait holds up another connection. Commands behind a reply that waits for the disk go on, and share the next flush.
//
// # Kinds of commands
//
// Start runs a command by the kind that its table entry has:
//
//	Local    runs at once, without the cluster
//	Op       is one request on one key: a call
//	Scatter  is one request for each key: a gather
//	Atomic   is a program (the body of a transaction), as one request: a transaction. So are EXEC and scripts
//	Wait     runs on a worker goroutine, alone on its connection: a job
//
// A call, a gather, a transaction and a job each implement running, and an entry holds one of them (entry.go).
// Commands with many keys share one limit of keys in flight. CLIENT PAUSE and CLIENT KILL reply behind a fence
// (fence.go), and may ask other nodes first (peers.go).
//
// # Order
//
// Replies leave in the order of the commands: while any entry is taken, each later reply takes one too.
//
// Commands on one key take effect in their order. Two writes are both submitted, and the coordinator keeps their order.
// A read behind a write is deferred, and so is a write behind a read. Commands on other keys go on meanwhile.
//
// With Shared.Ordered, all commands of a strict (linearizable) connection take effect in their order. To save
// round trips, those that have arrived together form a series (a batch; series.go), which runs as one transaction. Over
// several partitions that would need a two-phase commit, so a short series may run step by step instead
// (series_steps.go). Its reads may have previews (optimistic reads of the local copy; series_preview.go). The master of a
// shard keeps the order only within each hash slot, and starts the slots of a series together (series_slots.go).
//
// At the leader of a replicated log, plain commands form a burst instead (burst.go). They run at once from the input, and
// share one entry and one buffer of replies. Those of a deposed leader run again (burst_again.go).
// With that log, a blocking pop joins a series at any node, and goes back to the session if it has to wait (series_pops.go).
//
// # Concurrency
//
// A Pipeline belongs to the event loop of its connection, and has no locks. A request may complete on any goroutine, which
// posts it back to that loop. Any goroutine may use Shared.
package pipeline
