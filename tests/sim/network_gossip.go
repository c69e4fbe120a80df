package sim

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"kvstore/cluster/gossip/gossiptest"
)

// gossipEnd connects a process to the gossip network. It sends nothing once the process is killed,
// because the goroutines of the process may run a moment longer.
type gossipEnd struct {
	*gossiptest.Transport
	dead atomic.Bool
	sent *atomic.Int64 // bytes sent by all processes
	// count is called for each packet and stream.
	count func()
}

var errDead = errors.New("the process is gone")

func (g *gossipEnd) WriteTo(b []byte, addr string) (time.Time, error) {
	if g.dead.Load() {
		return time.Time{}, errDead
	}
	g.count()
	g.sent.Add(int64(len(b)))
	return g.Transport.WriteTo(b, addr)
}

func (g *gossipEnd) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if g.dead.Load() {
		return nil, errDead
	}
	g.count()
	conn, err := g.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	// The peer may end before it accepts the stream.
	return counted{conn, g.sent}, conn.SetDeadline(time.Now().Add(streamLife))
}

// counted is a stream that counts its bytes in both directions.
type counted struct {
	net.Conn
	bytes *atomic.Int64
}

func (c counted) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (c counted) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

// streamLife bounds an exchange. memberlist sets its own deadlines later.
const streamLife = 10 * time.Second

// Shutdown implements memberlist.Transport. Later calls do nothing, because another process may use
// the address by then.
func (g *gossipEnd) Shutdown() error {
	if g.dead.Swap(true) {
		return nil
	}
	return g.Transport.Shutdown()
}

// kill stops all gossip of the process.
func (g *gossipEnd) kill() error { return g.Shutdown() }

var _ memberlist.Transport = (*gossipEnd)(nil)
