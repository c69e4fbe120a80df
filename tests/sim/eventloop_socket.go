package sim

import (
	"io"
	"net"
	"sync/atomic"
	"time"

	"kvstore/resp"
)

// socket is the server's end of a simulated client connection. It implements resp.Conn. Only its
// event loop may use it, except where noted.
type socket struct {
	loop    *eventLoop
	session resp.Session
	reply   func(b []byte) // receives the bytes for the client
	hangUp  func()         // tells the client that the connection has ended

	// The kernel goes on while the process is paused. Any goroutine may use these.
	unread atomic.Int64 // bytes that have arrived
	hungUp atomic.Bool  // the client's close has arrived
	waited atomic.Int64 // see resp.Peer.Waited

	touched bool
	closing bool // Close was called
	closed  bool
}

// open opens a connection on the loop.
func (e *eventLoop) open(events resp.Events, reply func([]byte), hangUp func()) *socket {
	s := &socket{loop: e, reply: reply, hangUp: hangUp}
	e.post(func() {
		e.loops.cpu.charge(connectionPrice, 0)
		s.session = events.Open(s)
	})
	return s
}

// receive passes bytes from the client to the session. It is safe for concurrent use.
func (s *socket) receive(b []byte) {
	s.loop.post(func() {
		if s.closed {
			return
		}
		s.loop.loops.cpu.charge(packetPrice, 0)
		s.session.Receive(b)
		for i := range b {
			b[i] ^= 0xff // exposes bytes that the session kept without a copy
		}
		s.Touch()
	})
}

// leave tells the session that its client has disconnected. It is safe for concurrent use.
func (s *socket) leave() { s.loop.post(func() { s.end(io.EOF) }) }

// giveUp closes the client's half after it has waited for a time. The kernel knows that before the session does. It is
// safe for concurrent use.
func (s *socket) giveUp(waited time.Duration) {
	s.waited.Store(int64(waited))
	s.hungUp.Store(true)
	s.loop.post(func() {
		if !s.closed {
			s.session.Ended()
			s.Touch()
		}
	})
}

func (s *socket) end(err error) {
	if !s.closed {
		s.closed = true
		s.loop.loops.cpu.charge(connectionPrice, 0)
		s.session.Closed(err)
		s.hangUp()
	}
}

func (s *socket) seal() {
	s.touched = false
	if !s.closed {
		s.session.Seal()
	}
}

func (s *socket) flush() {
	if s.closed {
		return
	}
	if s.session.Flush(); s.closing && !s.touched {
		s.end(nil)
	}
}

// Probe implements resp.Prober.
func (s *socket) Probe() resp.Peer {
	return resp.Peer{Closed: s.hungUp.Load(), Unread: int(s.unread.Load()), Waited: time.Duration(s.waited.Load())}
}

// MayHaveClosed implements resp.CloseHinter.
func (s *socket) MayHaveClosed(time.Time) bool { return s.waited.Load() > 0 }

// Touch implements resp.Conn.
func (s *socket) Touch() {
	if !s.touched {
		s.touched = true
		s.loop.touched = append(s.loop.touched, s)
	}
}

// Hold implements resp.Conn. Replies are sent at the end of each turn.
func (s *socket) Hold() bool { return false }

// Send implements resp.Conn. The client reads at once.
func (s *socket) Send(b []byte) { s.reply(b) }

// SendAndKeep implements resp.Conn.
func (s *socket) SendAndKeep(b []byte) { s.reply(b) }

// Pending implements resp.Conn.
func (s *socket) Pending() int { return 0 }

// Pause implements resp.Conn. It does nothing: pipelines are short, so little more data arrives.
func (s *socket) Pause() {}

// Resume implements resp.Conn.
func (s *socket) Resume() {}

// Close implements resp.Conn.
func (s *socket) Close() {
	s.closing = true
	s.Touch()
}

// Abort implements resp.Conn.
func (s *socket) Abort() { s.loop.post(func() { s.end(nil) }) }

// Post implements resp.Conn.
func (s *socket) Post(w resp.Work) { s.loop.post(w.Run) }

// PostIn implements resp.Conn.
func (s *socket) PostIn(_ *resp.Batch, w resp.Work) { s.Post(w) }

// LocalAddr implements resp.Conn.
func (s *socket) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 6379} }

// RemoteAddr implements resp.Conn.
func (s *socket) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 1, 1), Port: 1024} }
