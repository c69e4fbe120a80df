package rpc_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/rpctest"
	"kvstore/cluster/rpc/wire"
)

// holder is node 1, whose disk has what the test says, and the events of node 2.
type holder struct {
	*rpc.Transport
	t        *testing.T
	passed   atomic.Uint64
	own, far rpctest.Recorder
	seen     int // messages that expect has compared
}

func newHolder(t *testing.T, change func(*rpc.Options)) *holder {
	h := &holder{t: t}
	h.passed.Store(uint64(flush.None))
	h.Transport = start(t, 1, &h.own, func(o *rpc.Options) {
		if o.Passed = func() flush.Position { return flush.Position(h.passed.Load()) }; change != nil {
			change(o)
		}
	})
	two := start(t, 2, &h.far, nil)
	acquaint(h.Transport, two)
	await(t, "both to be up", func() bool { return h.Connected(2) && two.Connected(1) })
	return h
}

// bodyOf gives each message its own length and content.
func bodyOf(id uint64) string { return fmt.Sprintf("%0*d", id, id) }

func (h *holder) send(id uint64, needs flush.Position) {
	h.t.Helper()
	if err := h.Send(2, rpc.Foreground, &wire.Message{Kind: wire.WriteReply, ID: id, Body: []byte(bodyOf(id)), Needs: needs}); err != nil {
		h.t.Fatal(err)
	}
}

// expect flushes, and compares the messages that arrive before a marker that follows them.
func (h *holder) expect(want ...uint64) {
	h.t.Helper()
	const marker = 99
	h.Flush()
	h.send(marker, flush.None)
	h.Flush()
	var got []uint64
	h.far.Await(h.t, "the marker", func() bool {
		for _, e := range h.far.Events("receive")[h.seen:] {
			if h.seen++; e.Body != bodyOf(e.ID) {
				h.t.Errorf("message %d has the body %q", e.ID, e.Body)
			}
			got = append(got, e.ID)
		}
		return slices.Contains(got, marker)
	})
	if !slices.Equal(got, append(want, marker)) {
		h.t.Fatalf("got the messages %v, want %v and the marker", got, want)
	}
}

func TestMessageIsHeldUntilItsPositionHasPassed(t *testing.T) {
	h := newHolder(t, nil)
	for i, needs := range []flush.Position{6, 5, flush.None, 6, 4, 7} {
		h.send(uint64(i+1), needs)
	}
	h.expect(3)
	h.passed.Store(5)
	h.expect(2, 5)
	h.send(7, 5)
	h.expect(7)
	h.passed.Store(7)
	h.Flush()
	h.far.Await(t, "a flush alone to send the rest", func() bool { return len(h.far.Events("receive")) == h.seen+3 })
	h.expect(1, 4, 6)
}

func TestNoMessagePassesOneWhoseWaitHasEnded(t *testing.T) {
	h := newHolder(t, nil)
	h.send(1, 5)
	h.passed.Store(5)
	h.send(2, flush.None)
	h.expect(1, 2)
}

func TestPingsPassHeldMessages(t *testing.T) {
	var pongs atomic.Int64
	h := newHolder(t, func(o *rpc.Options) {
		o.PingEvery, o.MaxIdle = time.Millisecond, time.Millisecond
		o.Pong = func(ring.NodeID, time.Duration, time.Duration, liveness.Support) { pongs.Add(1) }
	})
	h.send(1, 5)
	before := pongs.Load()
	await(t, "the answers to later pings", func() bool { return pongs.Load() > before+10 })
	h.expect()
}

func TestHeldMessagesCountTowardsTheBounds(t *testing.T) {
	const room = 8
	for name, c := range map[string]struct{ size, bytes, messages int }{
		"messages":    {size: 10, messages: room},
		"short bytes": {size: 1000, bytes: room * 1000},
		"long bytes":  {size: 2 << 20, bytes: room * 2 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHolder(t, func(o *rpc.Options) { o.MaxPendingBytes, o.MaxPendingMessages = c.bytes, c.messages })
			m, taken := &wire.Message{Kind: wire.ReadReply, Body: make([]byte, c.size), Needs: 5}, 0
			err := h.Send(2, rpc.Foreground, m)
			for ; err == nil && taken < room; taken++ {
				h.Flush()
				err = h.Send(2, rpc.Foreground, m)
			}
			if !errors.Is(err, rpc.ErrOverloaded) || h.Queued() < int64(taken*c.size) {
				t.Fatalf("after %d messages: %v, and %d bytes are queued", taken, err, h.Queued())
			}
			h.passed.Store(5)
			h.Flush()
			await(t, "room", func() bool { return h.Send(2, rpc.Foreground, m) == nil })
		})
	}
}

func TestLongHeldMessagesLeaveRoomForShortOnes(t *testing.T) {
	h := newHolder(t, func(o *rpc.Options) { o.MaxPendingBytes = 1 << 20 })
	if err := h.Send(2, rpc.Foreground, &wire.Message{Kind: wire.ReadReply, Body: make([]byte, 2<<20), Needs: 5}); err != nil {
		t.Fatal(err)
	}
	h.send(1, flush.None)
	h.expect(1)
}

func TestHeldMessagesEndWithTheirConnection(t *testing.T) {
	h := newHolder(t, nil)
	h.send(1, 5)
	rpc.Cut(h.Transport, 2)
	h.own.Await(t, "a new connection", func() bool { return len(h.own.Events("up")) == 2 })
	if held := rpc.Held(h.Transport); held != 0 {
		t.Errorf("%d messages still count as held", held)
	}
	h.passed.Store(5)
	h.expect()
}

// A refused flush lets held messages pass, so their LogFrom has to stop them.
func TestHeldMessageOfARefusedWriteClosesItsConnection(t *testing.T) {
	const refused = 3
	h := newHolder(t, func(o *rpc.Options) {
		o.BeforeFlush = func() error { return errors.New("the disk fails") }
		o.CommitFailedSince = func(logFrom uint64) bool { return logFrom == refused }
	})
	if err := h.Send(2, rpc.Foreground, &wire.Message{Kind: wire.WriteReply, ID: 1, Needs: 5, LogFrom: refused}); err != nil {
		t.Fatal(err)
	}
	h.expect()
	h.passed.Store(5)
	h.Flush()
	h.own.Await(t, "a new connection", func() bool { return len(h.own.Events("up")) == 2 })
	h.expect()
}

func TestPingsPassALinkFullOfHeldMessages(t *testing.T) {
	h := newHolder(t, func(o *rpc.Options) {
		o.PingEvery, o.MaxIdle = 10*time.Millisecond, 10*time.Millisecond
		o.MaxPendingBytes, o.Silence = 64<<10, time.Second
	})
	for h.Send(2, rpc.Foreground, heldAck()) == nil {
	}
	time.Sleep(3 * time.Second)
	if down := h.own.Events("down"); len(down) > 0 {
		t.Errorf("the healthy peer was lost: %v", down)
	}
}

func heldAck() *wire.Message { return &wire.Message{Kind: wire.ReplicateAck, ID: 1, Needs: 5} }
