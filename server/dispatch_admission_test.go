package server

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// sets returns a pipeline of SETs on keys with a prefix.
func sets(prefix string, n int) string {
	var all strings.Builder
	for i := range n {
		all.WriteString(cmd("SET", fmt.Sprint(prefix, i), "v"))
	}
	return all.String()
}

// holdingWrites returns a server whose cluster holds all writes. Its first window has eight of them.
func holdingWrites(t *testing.T) (*fakeCluster, *Server, *pipe) {
	f := newFake()
	f.hold = func(r *op.Request) bool { return r.Op.Write }
	s, p := open(t, f, Options{MaxUnderWay: 64})
	return f, s, p
}

func TestLoadWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 1000
		f, s, first := holdingWrites(t)
		second, reader := connect(s), connect(s)
		replies := first.send(sets("a", each)) + second.send(sets("b", each))
		if n := f.waitingRequests(); n != 8 || !second.paused || s.Waits()[1].Clients != 2 {
			t.Errorf("%d writes are under way; reading has paused: %v; %+v", n, second.paused, s.Waits())
		}
		if got := reader.send(cmd("GET", "other") + cmd("PING")); got != "$-1\r\n+PONG\r\n" {
			t.Errorf("a reader gets %q", got)
		}
		for ended := 0; f.waitingRequests() > 0; ended++ {
			if n, window := f.waitingRequests(), min(max(8, ended/2), 64); n > window+32 {
				t.Fatalf("%d writes are under way after %d have ended", n, ended)
			}
			f.release(0)
			replies += first.take() + second.take()
		}
		if replies != strings.Repeat("+OK\r\n", 2*each) || second.paused || s.gates.isAnyShut() {
			t.Errorf("%d replies; reading has paused: %v", strings.Count(replies, "\n"), second.paused)
		}
	})
}

func TestLargeCommandsCountForMore(t *testing.T) {
	for name, command := range map[string][]string{
		"keys":     strings.Fields("MSET a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1"),
		"elements": strings.Fields("HSET h" + strings.Repeat(" x", 64)),
		"bytes":    {"SET", "k", strings.Repeat("v", 32<<10)},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, s, p := holdingWrites(t)
			if p.send(cmd(command...)); !s.gates[writeLane].IsShut() {
				t.Errorf("a command with many %s leaves room", name)
			}
			if p.session.Closed(io.EOF); s.gates[writeLane].IsShut() {
				t.Errorf("%s: a closed session keeps its share", name)
			}
		})
	}
}

func TestPipelineGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ran := newFake(), 0
		f.fails = func() error { ran++; time.Sleep(loopShare); return nil }
		s, p := open(t, f, Options{})
		s.loopShare = loopShare
		if p.session.Receive([]byte(sets("k", 100))); ran > 2*shareCommands {
			t.Errorf("%d slow commands have run in one piece", ran)
		}
		if got := p.take(); got != strings.Repeat("+OK\r\n", 100) {
			t.Errorf("without further input the replies are %q", got)
		}
	})
}

// await waits for a condition that a server's goroutines bring about.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("no end of waiting for " + what)
		}
	}
}

// The first reply to a closed client resets its connection. The input that has arrived runs all the same.
func TestInputOfAClosedClientRuns(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		const count = 200
		f := newFake()
		f.hold, o.MaxParked = func(*op.Request) bool { return true }, 1
		s := serve(t, f, o)
		c := dial(t, s)
		c.send(sets("k", count))
		c.Close()
		for i := range count {
			await(t, fmt.Sprint("command ", i), func() bool { return f.waitingRequests() == 1 })
			f.release(0)
		}
		await(t, "the end of the session", func() bool { n, _ := s.Count(); return n == 0 })
	})
}

func TestHandshakesCountAsClients(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		o.TLS, o.MaxClients = new(tls.Config), 3
		s := serve(t, newFake(), o)
		var silent []net.Conn
		for range o.MaxClients {
			silent = append(silent, dial(t, s))
		}
		dial(t, s).expect("-" + resp.ErrTextMaxClients + "\r\n")
		for _, c := range silent {
			c.Close()
		}
		await(t, "free places", func() bool { return s.sockets.Load().Opening() == 0 })
	})
}

// deadKeys makes the keys unavailable that begin with "dead".
type deadKeys struct{}

func (deadKeys) HasUnavailableKeys() bool { return true }

func (deadKeys) IsUnavailable(_ uint8, key []byte, _ op.Levels) bool {
	return strings.HasPrefix(string(key), "dead")
}

func TestKeysThatWaitHoldUpNoOthers(t *testing.T) {
	for _, c := range []struct {
		command string // # is the number of the client
		after   time.Duration
	}{
		{"SET dead# v", 0}, {"MSET a# v dead# v", 0}, {"SET hot v", 200 * time.Millisecond}, {"SET {hot}# v", 200 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, s, well := holdingWrites(t)
			f.availability, f.hold = deadKeys{}, func(r *op.Request) bool { return string(r.Key) != "well" }
			var others []*pipe
			for i := range 200 {
				others = append(others, connect(s))
				others[i].send(cmd(strings.Fields(strings.ReplaceAll(c.command, "#", fmt.Sprint(i)))...))
			}
			time.Sleep(c.after)
			for _, p := range others {
				p.take()
			}
			if got := well.send(cmd("SET", "well", "v")); got != "+OK\r\n" || f.waitingRequests() > 32 {
				t.Errorf("beside %d requests of %s, another key gets %q", f.waitingRequests(), c.command, got)
			}
			for _, p := range others {
				p.session.Closed(io.EOF)
			}
		})
	}
}
