// Package rpc sends messages between nodes over TCP.
//
// # Connections
//
// A node sends to a peer only over connections that it has dialed itself, one for each Class. It
// receives from the peer over the connections that the peer has dialed. So two connections never
// compete. Messages of one class from one node to another arrive in the order of their Send, at
// most once, and whole. Only a message that waits for the disk can be overtaken. On a dialed
// connection only Pongs come back.
//
// A peer is up (PeerUp, Connected, Send accepted) while two foreground connections exist: this
// node's connection to the peer, and the peer's connection to this node. Then requests and answers
// both have a way. A peer comes up only when the bulk connections exist too. The later loss of a
// bulk connection is no PeerDown: Send returns ErrUnreachable in that class until the connection is
// back.
//
// PeerUp and PeerDown alternate. Messages in flight at a PeerDown may or may not have arrived.
// Between PeerDown and the next PeerUp no foreground messages are sent, so all messages after a
// PeerUp are new. One goroutine calls PeerUp and PeerDown outside of any batch, so a handler that
// sends in them must flush.
//
// # The life of a message
//
// Send encodes the message into the peer's pending packets under a short lock; the message may be
// reused at once. Flush is called at the end of a turn. It takes the pending packets of every peer,
// calls Options.BeforeFlush once (the write of the log), and writes each peer's packets with one
// non-blocking system call. If the socket is full, a goroutine of the connection writes the rest;
// until then flushes only mark that there is more. A flush that finds another one at work on the
// same peer leaves its messages to that one. So concurrent flushes neither wait nor reorder.
//
//	Send ─┐                  ┌─ write ── the socket ── Reader ─ Decode ─ Handler.Receive, Receive, ... EndBatch
//	Send ─┼─ pending ─ Flush ┤ BeforeFlush
//	Send ─┘                  └─ if the socket is full: the connection's goroutine
//
// A message with the flag wire.Later does not cause a write. It is sent with the next message that
// does, after laterWithin, or when maxLater such messages or maxLaterBytes are pending.
//
// No message is sent before a BeforeFlush that began after its Send. So if the caller applies a
// write before it sends a message about it, no peer hears of a write that is not in the log. When
// BeforeFlush fails, Options.CommitFailedSince says which messages might be about such a write. Their
// connections are closed, with all pending messages.
//
// A message whose position is beyond Options.Passed waits for the disk, and later messages pass it (link_held.go).
// The first Flush after that wait sends it.
//
// On the receiving side, one goroutine per connection reads up to a megabyte at once. It passes
// each message to Handler.Receive, and then calls Handler.EndBatch, which ends the turn. With
// Options.Loops an event loop reads the connection instead, together with those of clients and
// other peers. One turn then covers all of them: one commit, one flush, and replies to clients
// without waking another goroutine. The goroutine of the handshake only waits for the end of the
// connection.
//
// With loops, a large message, which has its own packet, is handled by a separate goroutine, and
// others may overtake it. A handler that implements Prefetcher gets the tokens of the next few
// messages before the first of them. One that implements Sorter gets those of a long packet on several
// loops.
//
// # Bounds
//
// For each peer and class the pending messages are bounded in number and bytes. Above the bound
// Send returns ErrOverloaded. A message that is larger than the whole bound is accepted if the
// bound is not reached yet. Long messages do not count against short ones, so small requests go on
// during a burst of large ones. The packet limits of package wire bound the memory for reading. Before
// authentication, a connection is bounded by handshakePacketLimit bytes a packet and
// Options.HandshakeTimeout, and there are at most maxUnauthenticated such connections.
//
// # Keepalive
//
// Package ping decides when a dialed connection gets a Ping: rarely while it is idle, and at once
// after Transport.Ping. An idle bulk connection gets none. A Ping without a Pong for Options.Silence
// closes its connection, and the one of that class which the peer has dialed. Shortly before that,
// Send refuses a Write or Branch with ErrUnreachable. Options.Starved prolongs this timeout and that of handshakes.
// A Pong has the report of its node (Options.Report). Neither waits for a flush of the log.
//
// # Distance
//
// From Options.CompressFrom on, a peer gets compressed packets. The bulk connection to another data centre may be
// full for long, so its Pings have liveness.StarvedFactor times as long. It ends with a silent foreground connection.
//
// # Handshake
//
// Each step is a packet with one message. All numbers are little endian.
//
//	dialer   Hello     method = role (1 peer, 2 caller), epoch, body = newest version u16 ‖ oldest version u16 ‖ cluster u64 ‖ node u64 ‖ expected u64 ‖ life (16) ‖ class u8 ‖ nonce (32)
//	acceptor HelloAck  status, epoch, body = version u16 ‖ cluster u64 ‖ node u64 ‖ life (16) ‖ nonce (32) ‖ proof (32)
//	dialer   Hello     method = role, body = proof (32)
//	acceptor HelloAck  status
//
// The dialer sends the range of protocol versions that it speaks. The acceptor answers with the
// newest common version, or refuses if there is none. Later releases may extend the first two
// bodies, that of the HelloAck before its proof; older releases ignore the extension.
//
// A life is incarnation u64 ‖ since u64. After the other side has authenticated itself, each side
// passes its life to Options.Admit. The transport itself does not know which life owns the node's
// place in the ring.
//
// A proof is HMAC-SHA256(secret, side ‖ role ‖ the Hello's body ‖ the HelloAck's body before its
// proof), where side is "kvstore accept" or "kvstore dial". Without a secret the key is empty, and
// both sides must agree on that too. If nodes have two secrets, the dialer proves the one that the
// acceptor has proved.
//
// A status of Refused ends the connection; the body is the reason. The dialer believes reasons of
// Admit only from an acceptor that has authenticated itself. The acceptor refuses a dialer
//
//   - without a common protocol version,
//   - of another cluster,
//   - that expects another node,
//   - that has the acceptor's own id,
//   - with a wrong proof.
//
// The secret authenticates the peer at connection time. Only TLS (Options.TLS, cluster.tls_cert)
// protects the bytes after that.
//
// # Callers
//
// A caller is a tool, or a node that is not in a ring yet. Transport.Call opens a short-lived
// connection for one Control request. The handler receives it from a temporary NodeID (IsCaller),
// to which it may Send until the caller has its answer. A caller may have no cluster yet (0).
//
// Every method of Transport may be called concurrently, and from within Receive and EndBatch. The
// exceptions are Close and Call, which block.
package rpc
