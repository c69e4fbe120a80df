package gossip

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"
)

// onLoopback starts a node that uses real sockets.
func onLoopback(t *testing.T, change func(*Options)) *Members {
	t.Helper()
	o := Options{Self: Meta{NodeID: 1, Name: "n1"}, Label: "red", Bind: "127.0.0.1:0", Logger: zerolog.Nop()}
	if change != nil {
		change(&o)
	}
	m, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// proxy listens like a proxy without a server: it accepts connections and closes them.
func proxy(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serve(conn)
			conn.Close()
		}
	}()
	return l.Addr().String()
}

// closed returns an address at which no process listens.
func closed(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// The obstacle follows from the behaviour of a seed, not from the text of an error.
func TestObstacles(t *testing.T) {
	t.Parallel()
	secret := []byte(strings.Repeat("s", 32))
	_, port, _ := net.SplitHostPort(closed(t))
	for name, c := range map[string]struct {
		seed func(t *testing.T) string
		self func(o *Options)
		want obstacle
		said string
	}{
		"no listener":                      {closed, nil, absent, "refused"},
		"a host with a word of the errors": {func(*testing.T) string { return "crypto-1:" + port }, nil, absent, "refused"},
		"a proxy that closes at once":      {func(t *testing.T) string { return proxy(t, func(net.Conn) {}) }, nil, absent, "not up yet"},
		"a proxy that reads before": {func(t *testing.T) string {
			return proxy(t, func(c net.Conn) { _, _ = io.ReadFull(c, make([]byte, 5)) })
		}, nil, absent, "not up yet"},
		"another cluster": {func(t *testing.T) string {
			return onLoopback(t, func(o *Options) { o.Label = "blue" }).Self().Gossip
		}, nil, otherCluster, `cluster.name = "red"`},
		"another cluster with a secret": {func(t *testing.T) string {
			return onLoopback(t, func(o *Options) { o.Label, o.Secret = "blue", secret }).Self().Gossip
		}, func(o *Options) { o.Secret = secret }, otherCluster, `cluster.name = "red"`},
		"it encrypts": {func(t *testing.T) string {
			return onLoopback(t, func(o *Options) { o.Secret = secret }).Self().Gossip
		}, nil, otherKey, "cluster.secret"},
		"it does not encrypt": {func(t *testing.T) string { return onLoopback(t, nil).Self().Gossip },
			func(o *Options) { o.Secret = secret }, otherKey, "cluster.secret"},
		"another key": {func(t *testing.T) string {
			return onLoopback(t, func(o *Options) { o.Secret = []byte(strings.Repeat("x", 32)) }).Self().Gossip
		}, func(o *Options) { o.Secret = secret }, otherKey, "cluster.secret"},
		"no strangers": {func(t *testing.T) string {
			return onLoopback(t, func(o *Options) { o.Barred = func(net.Addr) bool { return true } }).Self().Gossip
		}, nil, barred, "server.protected_mode"},
		"no strangers, and this node has a secret": {func(t *testing.T) string {
			return onLoopback(t, func(o *Options) { o.Barred = func(net.Addr) bool { return true } }).Self().Gossip
		}, func(o *Options) { o.Secret = secret }, barred, "same cluster.secret"},
		"a name that is had": {func(t *testing.T) string {
			return onLoopback(t, func(o *Options) { o.Self.Name, o.Secret = "n2", secret }).Self().Gossip
		}, func(o *Options) { o.Secret = secret }, otherName, `node.name = "n2"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := onLoopback(t, func(o *Options) {
				o.Self = Meta{NodeID: 2, Name: "n2"}
				o.Lookup = func(context.Context, string) ([]netip.Addr, error) {
					return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}, nil
				}
				if c.self != nil {
					c.self(o)
				}
			})
			errs := errorsOf(m.askAll([]string{c.seed(t)}))
			why := obstacleOf(errs)
			if said := explain(why, "n2", "red", joinLines(errs)); len(errs) != 1 || why != c.want || !strings.Contains(said, c.said) || strings.Contains(said, "\n") {
				t.Errorf("obstacle %d, want %d: %s", why, c.want, said)
			}
		})
	}
}

// A node of an older release joins with plain memberlist, and logs the refusal.
func TestMemberlistReadsRefusal(t *testing.T) {
	t.Parallel()
	m := onLoopback(t, nil)
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label, c.LogOutput, c.BindAddr, c.BindPort = "old", "blue", io.Discard, "127.0.0.1", 0
	old, err := memberlist.Create(c)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = old.Shutdown() }()
	began := time.Now()
	if _, err := old.Join([]string{m.Self().Gossip}); err == nil || !strings.Contains(err.Error(), "remote error: it has another cluster.name") {
		t.Errorf("it reads %v, after %v", err, time.Since(began))
	}
}

func TestEmptyStreamIsOfNoOtherCluster(t *testing.T) {
	t.Parallel()
	m := onLoopback(t, nil)
	for sent, want := range map[string]string{"": "", "\x06": nameRefusal} {
		conn, err := net.Dial("tcp", m.Self().Gossip)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, sent); err != nil || conn.(*net.TCPConn).CloseWrite() != nil {
			t.Fatal("the stream is broken:", err)
		}
		if answer, err := io.ReadAll(conn); err != nil || string(answer) != want {
			t.Errorf("the answer to %q is %q, %v", sent, answer, err)
		}
	}
}

// Two streams to one seed record at the same time; the race detector would notice.
func TestStreamsToOneSeedRecordTogether(t *testing.T) {
	var r reply
	var streams sync.WaitGroup
	for range 2 {
		streams.Go(func() {
			for range 100 {
				r.add([]byte(barredRefusal), nil)
			}
		})
	}
	streams.Wait()
	if got := r.obstacle(nil, ""); got != barred {
		t.Errorf("the obstacle is %v", got)
	}
}
