package resp

import (
	"context"
	"crypto/tls"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"kvstore/resp/listen"
)

// lobby has the connections between Accept and Events.Open. A handshake takes about a millisecond of a processor, so
// a thousand at once would leave none to the connected clients. They take turns instead.
type lobby struct {
	security  *security
	computing chan struct{} // has an element for each handshake that computes
	count     atomic.Int64
}

func newLobby(s *security) *lobby {
	return &lobby{security: s, computing: make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1))}
}

func (l *lobby) enter() { l.count.Add(1) }
func (l *lobby) leave() { l.count.Add(-1) }

// handshake makes the handshake of a connection, until ctx ends.
func (l *lobby) handshake(ctx context.Context, nc net.Conn) (*listen.TLS, error) {
	socket := &handshakeConn{Conn: nc, lobby: l, left: handshakeTimeout}
	t := listen.NewTLS(tls.Server, socket, l.security.config)
	err := l.security.note(t.Conn, t.HandshakeContext(ctx))
	socket.endTurn()
	t.SetSocket(nc)
	if err != nil {
		return nil, err
	}
	return t, nc.SetDeadline(time.Time{})
}

// handshakeConn is a socket during its handshake. It has a turn from the end of a read to the next use of the socket,
// so a slow client holds up no other. Only the time that the socket takes counts towards the timeout.
type handshakeConn struct {
	net.Conn
	lobby   *lobby
	left    time.Duration
	hasTurn bool
}

func (c *handshakeConn) Read(b []byte) (n int, err error) {
	if n, err = c.use(c.Conn.Read, b); err == nil {
		c.lobby.computing <- struct{}{}
		c.hasTurn = true
		runtime.Gosched() // a turn that is handed on would run before all goroutines that are ready
	}
	return n, err
}

func (c *handshakeConn) Write(b []byte) (int, error) { return c.use(c.Conn.Write, b) }

func (c *handshakeConn) use(io func([]byte) (int, error), b []byte) (int, error) {
	c.endTurn()
	end := time.Now().Add(c.left)
	if err := c.SetDeadline(end); err != nil {
		return 0, err
	}
	n, err := io(b)
	c.left = time.Until(end)
	return n, err
}

func (c *handshakeConn) endTurn() {
	if c.hasTurn {
		<-c.lobby.computing
		c.hasTurn = false
	}
}
