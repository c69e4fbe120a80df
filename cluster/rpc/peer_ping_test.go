package rpc_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/rpctest"
	"kvstore/cluster/rpc/wire"
)

// The peer of a large cluster gets no idle ping within this test, so each one is an answer to Ping.
func TestOverdueAnswerIsPingedFromBothSides(t *testing.T) {
	var a, b rpctest.Recorder
	var pongs atomic.Int64
	one := start(t, 1, &a, nil)
	two := start(t, 2, &b, func(o *rpc.Options) {
		o.PingEvery, o.Pong = time.Millisecond, func(ring.NodeID, time.Duration, time.Duration, liveness.Support) { pongs.Add(1) }
	})
	acquaint(one, two)
	await(t, "ten pings of the other side in less than the time of two idle ones", func() bool {
		before := pongs.Load()
		for range 15 {
			one.Ping(2)
			time.Sleep(110 * time.Millisecond)
		}
		return pongs.Load()-before >= 10
	})
}

func TestPingsOfIdleConnections(t *testing.T) {
	o := rpc.Options{}
	o.EnsureDefaults()
	members := func() int { return 30 }
	for class, want := range map[rpc.Class]time.Duration{rpc.Foreground: 30 * liveness.IdleStep, rpc.Bulk: 0} {
		if got := o.PingRule(2, class, members).Idle(); got != want {
			t.Errorf("class %d: every %v, want %v", class, got, want)
		}
	}
}

func TestNoWriteIsSentShortlyBeforeSilenceEndsTheConnection(t *testing.T) {
	t.Parallel()
	var a, b rpctest.Recorder
	one, two := start(t, 1, &a, func(o *rpc.Options) { o.Silence = 2 * time.Second }), start(t, 2, &b, nil)
	p := newProxy(t, two.Addr().String())
	one.SetPeers([]rpc.Peer{{ID: 2, Addr: p.addr()}})
	two.SetPeers([]rpc.Peer{{ID: 1, Addr: one.Addr().String()}})
	await(t, "the peer to be up", func() bool { return one.Connected(2) })
	p.frozen.Store(true)
	one.Ping(2)
	await(t, "a long silence", func() bool { return one.Silent(2) > 1300*time.Millisecond })
	write, read := one.Send(2, rpc.Foreground, &wire.Message{Kind: wire.Write}), one.Send(2, rpc.Foreground, &wire.Message{Kind: wire.Read})
	if !errors.Is(write, rpc.ErrUnreachable) || read != nil && one.Connected(2) {
		t.Errorf("a write: %v; a read: %v", write, read)
	}
}
