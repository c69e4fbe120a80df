package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// pausingCluster makes a server stand still wherever it asks for the pauses.
type pausingCluster struct {
	*fakeCluster
	server  *Server
	members int
	running sync.RWMutex
	pauses  atomic.Uint64
}

func (p *pausingCluster) Ring() *ring.Ring {
	return &ring.Ring{Members: make([]ring.Member, p.members)}
}

func (p *pausingCluster) Pauses(time.Time) uint64 {
	p.running.RLock()
	defer p.running.RUnlock()
	return p.pauses.Load()
}

func (p *pausingCluster) pause(meanwhile func()) {
	p.running.Lock()
	defer p.running.Unlock()
	meanwhile()
	p.pauses.Add(1)
}

func servePausing(t *testing.T, f *fakeCluster, members int, o Options) *pausingCluster {
	p := &pausingCluster{fakeCluster: f, members: members}
	o = o.on(p)
	var err error
	if p.server, err = New(o); err == nil {
		err = p.server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.server.Shutdown(context.Background()) })
	return p
}

func (p *pausingCluster) dial(t *testing.T) *client {
	c, err := net.Dial(p.server.Addr().Network(), p.server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if p.server.options.TLS != nil {
		c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
	}
	c.SetDeadline(time.Now().Add(time.Minute))
	t.Cleanup(func() { c.Close() })
	return &client{c, t, bufio.NewReader(c)}
}

func (c *client) closeHalf() { _ = c.Conn.(interface{ CloseWrite() error }).CloseWrite() }

// flood sends a command until both kernels are full.
func (c *client) flood(text string) {
	c.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	for err := error(nil); err == nil; {
		_, err = io.WriteString(c, strings.Repeat(text, 1000))
	}
}

func awaitTrue(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("waited in vain for ", what)
		}
	}
}

func TestPauseDropsOnlyClientsThatHaveLeft(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	for name, o := range map[string]Options{
		"loops": {Loops: 2}, "portable": {Portable: true}, "tls": {TLS: web.TLS},
		"unix": {Unix: filepath.Join(t.TempDir(), "s"), UnixMode: 0o700},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := servePausing(t, newFake(), 3, o)
			connect := func() *client {
				c := p.dial(t)
				c.ask(cmd("PING"), "+PONG\r\n")
				return c
			}
			closes, closesHalf, floods, waits, loads, idles := connect(), connect(), connect(), connect(), connect(), connect()
			p.pause(func() {
				closes.send(cmd("SET", "closes", "v"))
				closes.Close()
				closesHalf.send(cmd("SET", "half", "v"))
				closesHalf.closeHalf()
				waits.send(cmd("SET", "waits", "v"))
				loads.send(strings.Repeat(cmd("SET", "loads", "v"), 1000))
				for i := 0; i < 20 && o.TLS == nil; i++ { // a handshake needs the server
					c := p.dial(t)
					c.send(cmd("SET", "backlog", "v"))
					c.Close()
				}
				floods.flood(cmd("SET", "floods", "v"))
				if secure, ok := floods.Conn.(*tls.Conn); ok {
					floods.Conn = secure.NetConn() // the last message of TLS would wait for room
				}
				floods.Close()
			})
			waits.expect("+OK\r\n")
			loads.expect(strings.Repeat("+OK\r\n", 1000))
			awaitTrue(t, "three trusted sessions", func() bool {
				all, cleared := p.server.allSessions(), p.server.backlogCleared.Load()
				for _, s := range all {
					cleared = min(cleared, s.presence.cleared.Load())
				}
				return len(all) == 3 && cleared == 1
			})
			for _, key := range []string{"closes", "half", "backlog", "floods"} {
				waits.ask(cmd("EXISTS", key)+cmd("ECHO", key[:4]), ":0\r\n$4\r\n"+key[:4]+"\r\n")
			}
			for _, c := range []*client{idles, connect()} {
				p.running.Lock() // the close arrives before the command runs, without a pause
				c.send(cmd("SET", "later", "v"))
				c.closeHalf()
				p.running.Unlock()
				c.expect("+OK\r\n")
			}
		})
	}
}

func TestPauseOfTheOnlyNodeDropsNothing(t *testing.T) {
	p := servePausing(t, newFake(), 1, Options{})
	c := p.dial(t)
	p.pause(func() {
		c.send(cmd("SET", "k", "v"))
		c.closeHalf()
	})
	c.expect("+OK\r\n")
}

func TestRequestsUnderWayLearnThatTheirClientHasLeft(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		f := newFake()
		f.hold, f.came = func(*op.Request) bool { return true }, make(chan struct{}, 1)
		p := servePausing(t, f, 3, o)
		c := p.dial(t)
		c.send(cmd("SET", "k", "v"))
		<-f.came
		defer f.release(0)
		sender := f.held[0].Sender
		if p.pause(func() {}); sender.HasLeft(1) {
			t.Error("a client that waits has left")
		}
		c.Close()
		awaitTrue(t, "the close", func() bool { return sender.HasLeft(1) })
	})
}
