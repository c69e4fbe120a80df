// Package resp implements the Redis protocol and the sockets that carry it. It knows no commands.
//
// # One request
//
// A socket implementation reads a client's input and passes it to the connection's Session. On
// Linux that is an event loop; with Options.Portable or another system it is a pair of
// goroutines. The session buffers a partial command and asks its Guard for the next complete one.
// The guard never reads a byte twice. It rejects malformed commands and those over a limit, with
// the error texts of Redis.
//
// The session appends replies to a byte slice. It uses redcon's Append functions, and those of this
// package where RESP2 and RESP3 differ. Replies are sent at the end of the turn.
//
// # Turns
//
// A turn is one iteration of an event loop. It serves all sockets that are ready and runs all
// posted Work. Connections from other nodes can share the loops (Loops.Watch), and then their
// messages are part of the same turns. Time bounds a turn, and a slow loop reads less at once.
//
// A session with new replies calls Conn.Touch. The loop ends the turn in this order:
//
//  1. Events.EndTurn writes the log and sends the messages to other nodes.
//  2. Session.Flush of each touched session sends its replies.
//
// So one write to the log covers all clients of the turn, and no reply is sent before that write. While the loop
// finds more input, the messages of several turns may leave together (Events.EndTurnOrGather).
//
// A session may keep replies back for a later turn: while they wait for a flush of the log, or with Conn.Hold
// if more replies to the same packet are due.
//
// # Concurrency
//
// The event loop calls the methods of a Session one at a time. The methods of a Conn belong to the
// same loop, except Post, PostIn, Abort, Probe and the addresses, which any goroutine may call. The
// appenders, the parsers and Match are pure functions.
package resp
