package rpc_test

import (
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/rpctest"
	"kvstore/cluster/rpc/wire"
)

func TestNewRefuses(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	h := &rpctest.Recorder{}
	for name, c := range map[string]struct {
		o    rpc.Options
		want string
	}{
		"address in use": {rpc.Options{Self: 1, Handler: h, Listen: l.Addr().String()}, l.Addr().String()},
		"no id":          {rpc.Options{Handler: h, Listen: "127.0.0.1:0"}, "id"},
		"no handler":     {rpc.Options{Self: 1, Listen: "127.0.0.1:0"}, "handler"},
		"no address":     {rpc.Options{Self: 1, Handler: h}, "address"},
		"small packets":  {rpc.Options{Self: 1, Handler: h, Listen: "127.0.0.1:0", PacketLimit: 1}, "packet limit"},
		"short silence":  {rpc.Options{Self: 1, Handler: h, Listen: "127.0.0.1:0", Silence: time.Millisecond}, "silence"},
	} {
		if tr, err := rpc.New(c.o); err == nil {
			t.Errorf("%s: started", name)
			tr.Close()
		} else if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// gate is a handler that blocks in Receive until it is opened.
type gate struct {
	rpctest.Recorder
	open chan struct{}
}

func newGate() *gate {
	g := &gate{open: make(chan struct{})}
	g.OnReceive = func(ring.NodeID, *wire.Message) { <-g.open }
	return g
}

// TestOverload fills a link whose other end does not read. The pending messages are bounded, and
// all accepted ones arrive in order.
func TestOverload(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*rpc.Options)
		body   int
		limit  int // greatest number of messages that can be accepted
	}{
		"in bytes":    {func(o *rpc.Options) { o.MaxPendingBytes = 1 << 20 }, 100 << 10, 200},
		"in messages": {func(o *rpc.Options) { o.MaxPendingMessages = 100 }, 100 << 10, 400},
	} {
		t.Run(name, func(t *testing.T) {
			forms(t, func(t *testing.T, with func(*rpc.Options)) {
				overload(t, func(o *rpc.Options) { with(o); c.change(o) }, c.body, c.limit, name == "in bytes")
			})
		})
	}
}

func overload(t *testing.T, change func(*rpc.Options), size, limit int, sparesShort bool) {
	var a rpctest.Recorder
	b := newGate()
	ta, tb := start(t, 1, &a, change), start(t, 2, b, change)
	acquaint(ta, tb)
	await(t, "both to be up", func() bool { return ta.Connected(2) && tb.Connected(1) })
	taken := 0
	var err error
	body := make([]byte, size)
	for err == nil && taken < 10*limit {
		if err = ta.Send(2, rpc.Foreground, &wire.Message{Kind: wire.WriteReply, ID: uint64(taken), Body: body}); err == nil {
			taken++
			ta.Flush()
		}
	}
	if !errors.Is(err, rpc.ErrOverloaded) || taken > limit {
		t.Errorf("%d messages taken, then %v", taken, err)
	}
	if err := ta.Send(2, rpc.Bulk, ping(1)); err != nil { // all classes of a peer that is up are usable
		t.Errorf("the other class is held up too: %v", err)
	}
	if err := ta.Send(2, rpc.Foreground, ping(2)); sparesShort && err != nil {
		t.Errorf("a short message is refused too: %v", err)
	}
	ta.Flush()
	close(b.open)
	// The message of the other class arrives with any flush.
	bodies := func() []rpctest.Event {
		return slices.DeleteFunc(b.Events("receive"), func(e rpctest.Event) bool { return e.Body == "" })
	}
	await(t, "all messages", func() bool { return len(bodies()) == taken })
	for i, e := range bodies() {
		if e.ID != uint64(i) || len(e.Body) != size {
			t.Fatalf("message %d at place %d", e.ID, i)
		}
	}
}

func TestLargeMessages(t *testing.T) { forms(t, largeMessages) }

func largeMessages(t *testing.T, with func(*rpc.Options)) {
	var a, b rpctest.Recorder
	ta, _ := pairOf(t, &a, &b, func(o *rpc.Options) { with(o); o.MaxPendingBytes, o.PacketLimit = 1<<20, 1<<20 })
	big := strings.Repeat("large ", 1<<20)
	for i, body := range []string{"small", big, "small again"} {
		await(t, "room", func() bool {
			err := ta.Send(2, rpc.Foreground, &wire.Message{Kind: wire.WriteReply, ID: uint64(i), Body: []byte(body)})
			if err != nil && !errors.Is(err, rpc.ErrOverloaded) {
				t.Fatal(err)
			}
			return err == nil
		})
		ta.Flush()
	}
	await(t, "all messages", func() bool { return len(b.Events("receive")) == 3 })
	for _, got := range b.Events("receive") { // with loops, others may overtake a large message
		if want := []string{"small", big, "small again"}[got.ID]; got.Body != want {
			t.Errorf("message %d arrived changed", got.ID)
		}
	}
	if err := ta.Send(2, rpc.Foreground, &wire.Message{Kind: wire.WriteReply, Body: make([]byte, wire.MaxMessage)}); !errors.Is(err, rpc.ErrTooLarge) {
		t.Errorf("a message over the limit: %v", err)
	}
}

// TestLaterMessages checks messages with the flag Later. They are sent in order with another
// message, when there are enough of them, or after a while.
func TestLaterMessages(t *testing.T) {
	var a, b rpctest.Recorder
	ta, _ := pairOf(t, &a, &b, func(o *rpc.Options) { o.PingEvery, o.Silence = time.Hour, 5*time.Hour })
	await(t, "the first Ping to have left", func() bool { return ta.RTT(2) > 0 }) // it takes pending messages along
	send := func(id uint64, f wire.Flags) (waits bool) {
		t.Helper()
		if err := ta.Send(2, rpc.Foreground, &wire.Message{Kind: wire.ReplicateAck, ID: id, Flags: f}); err != nil {
			t.Fatal(err)
		}
		ta.Flush()
		return rpc.Pending(ta, 2) > 0
	}
	sent := 0
	await(t, "a message that waits", func() bool { sent++; return send(1, wire.Later) })
	b.Await(t, "it to leave by itself", func() bool { return len(b.Events("receive")) == sent })
	send(2, wire.Later)
	send(3, 0)
	b.Await(t, "both", func() bool { return len(b.Events("receive")) == sent+2 })
	if got := b.Events("receive")[sent:]; got[0].ID != 2 || got[1].ID != 3 {
		t.Errorf("they arrived as %+v", got)
	}
	// All of them wait while another goroutine is still writing, so that may take several rounds.
	const many = 200
	waited := many
	for round := 1; round <= 10 && waited == many; round++ {
		waited = 0
		for id := range uint64(many) {
			if send(id, wire.Later) {
				waited++
			}
		}
		b.Await(t, "all", func() bool { return len(b.Events("receive")) == sent+2+round*many })
	}
	if waited == 0 || waited == many {
		t.Errorf("%d of many messages waited", waited)
	}
}

// TestCommitFails checks that no pending message is sent after a failed commit, and that the peer
// is down until a commit succeeds.
func TestCommitFails(t *testing.T) {
	var a, b rpctest.Recorder
	var broken atomic.Bool
	ta := start(t, 1, &a, func(o *rpc.Options) {
		o.BeforeFlush = func() error {
			if broken.Load() {
				return errors.New("disk on fire")
			}
			return nil
		}
	})
	tb := start(t, 2, &b, nil)
	acquaint(ta, tb)
	a.Await(t, "the peer to be up", func() bool { return len(a.Events("up")) == 1 })
	broken.Store(true)
	if err := ta.Send(2, rpc.Foreground, ping(1)); err != nil {
		t.Fatal(err)
	}
	ta.Flush()
	a.Await(t, "the peer to be down", func() bool { return len(a.Events("down")) > 0 })
	// The peer connects again and again, and is up until the next flush.
	await(t, "a peer that cannot be sent to", func() bool {
		return errors.Is(ta.Send(2, rpc.Foreground, ping(2)), rpc.ErrUnreachable)
	})
	broken.Store(false)
	await(t, "what was sent after", func() bool {
		_ = ta.Send(2, rpc.Foreground, ping(3)) // a flush with a failed commit may be about to close the connection
		ta.Flush()
		return len(b.Events("receive")) > 0
	})
	if got := b.Events("receive"); got[0].ID != 3 {
		t.Errorf("what no log holds arrived: %+v", got)
	}
}

// TestSilentPeer connects through a proxy, which then freezes.
func TestSilentPeer(t *testing.T) { forms(t, silentPeer) }

func silentPeer(t *testing.T, with func(*rpc.Options)) {
	var a, b rpctest.Recorder
	quick := func(o *rpc.Options) {
		with(o)
		o.PingEvery, o.Silence, o.HandshakeTimeout = 100*time.Millisecond, 2*time.Second, 2*time.Second
	}
	ta, tb := start(t, 1, &a, quick), start(t, 2, &b, quick)
	p := newProxy(t, tb.Addr().String())
	ta.SetPeers([]rpc.Peer{{ID: 2, Addr: p.addr()}})
	tb.SetPeers([]rpc.Peer{{ID: 1, Addr: ta.Addr().String()}})
	a.Await(t, "the peer to be up", func() bool { return len(a.Events("up")) > 0 })
	await(t, "a round trip", func() bool { return ta.RTT(2) > 0 })
	lostA, lostB := len(a.Events("down")), len(b.Events("down")) // a busy machine may have paused both nodes that long
	p.frozen.Store(true)
	a.Await(t, "the dialer to notice", func() bool { return len(a.Events("down")) > lostA })
	b.Await(t, "the acceptor to notice", func() bool { return len(b.Events("down")) > lostB })
	p.frozen.Store(false)
	ups := len(a.Events("up"))
	ta.Kick(2)
	a.Await(t, "the peer to be up again", func() bool { return len(a.Events("up")) > ups })
}

func TestALongCopyIsNoSilenceOfThePeer(t *testing.T) {
	t.Parallel()
	var a, b rpctest.Recorder
	ta, tb := start(t, 1, &a, func(o *rpc.Options) { o.Silence = 3 * time.Second }), start(t, 2, &b, nil)
	p := newProxy(t, tb.Addr().String())
	ta.SetPeers([]rpc.Peer{{ID: 2, Addr: p.addr()}})
	tb.SetPeers([]rpc.Peer{{ID: 1, Addr: ta.Addr().String()}})
	await(t, "the peer to be up", func() bool { return ta.Connected(2) })
	time.AfterFunc(3900*time.Millisecond, func() { p.frozen.Store(true) }) // so the next Pong is not there at once
	select {
	case <-rpc.HoldBulk(ta, 2, 4*time.Second):
		t.Error("the connection is closed, and the message with it")
	case <-time.After(200 * time.Millisecond):
	}
}

func TestSetPeers(t *testing.T) { forms(t, peersComeAndGo) }

func peersComeAndGo(t *testing.T, with func(*rpc.Options)) {
	var a, b, c rpctest.Recorder
	ta, tb := pairOf(t, &a, &b, with)
	tc := start(t, 3, &c, with)
	acquaint(ta, tb, tc)
	a.Await(t, "the third node", func() bool { return len(a.Events("up")) == 2 })
	// Node 2 is removed: it is down for node 1, and node 3 stays up.
	ta.SetPeers([]rpc.Peer{{ID: 3, Addr: tc.Addr().String()}})
	a.Await(t, "the removed node to be down", func() bool { return len(a.Events("down")) == 1 })
	if got := a.Events("down")[0].Node; got != 2 || ta.Connected(2) || !ta.Connected(3) {
		t.Errorf("node %v went down", got)
	}
	// Node 3 restarts with another address.
	if err := tc.Close(); err != nil {
		t.Fatal(err)
	}
	a.Await(t, "node 3 to be down", func() bool { return len(a.Events("down")) == 2 })
	var c2 rpctest.Recorder
	tc = start(t, 3, &c2, with)
	acquaint(ta, tb, tc)
	a.Await(t, "node 3 to be up", func() bool { return len(a.Events("up")) >= 4 && ta.Connected(3) && ta.Connected(2) })
}

func TestCloseTwice(t *testing.T) {
	var a, b rpctest.Recorder
	ta, _ := pairOf(t, &a, &b, nil)
	for range 2 {
		if err := ta.Close(); err != nil {
			t.Error(err)
		}
	}
	ta.SetPeers([]rpc.Peer{{ID: 2, Addr: "127.0.0.1:1"}})
	if ta.Connected(2) {
		t.Error("closed, but connected")
	}
}
