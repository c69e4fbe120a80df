package coordinator

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

func TestContactTellsWhenASenderMayHaveGivenUp(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		gap, age, extra      time.Duration // the request was sent age before the end of a gap between two pongs
		old, lost, abandoned bool          // old: the request states no lease
	}{
		"pings are answered":             {gap: 100 * ms, age: 90 * ms},
		"an idle connection":             {gap: 1900 * ms, age: 590 * ms},
		"the lease is over":              {gap: 1900 * ms, age: 610 * ms, abandoned: true},
		"a large request":                {gap: 1900 * ms, age: 1400 * ms, extra: time.Second},
		"a large request, a long gap":    {gap: 1900 * ms, age: 1550 * ms, extra: time.Minute, abandoned: true},
		"the connection ends":            {gap: 100 * ms, age: 50 * ms, lost: true, abandoned: true},
		"old: a short gap":               {old: true, gap: 550 * ms, age: 540 * ms},
		"old: a gap":                     {old: true, gap: 700 * ms, age: 200 * ms, abandoned: true},
		"old: a gap, a new request":      {old: true, gap: 700 * ms, age: 50 * ms},
		"old: a gap, a large request":    {old: true, gap: 700 * ms, age: 690 * ms, extra: time.Second},
		"old: a long gap, a new request": {old: true, gap: 1900 * ms, age: 50 * ms, extra: time.Minute, abandoned: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			from, to := newPairInContact(t)
			time.Sleep(c.gap - c.age)
			m := &wire.Message{Kind: wire.Write}
			if from.node.Stamp(m, from.node.PeerOf(to.id), time.Now()); c.old {
				m.Flags &^= wire.Leased
			}
			time.Sleep(c.age)
			if c.lost {
				to.Lost(from.id)
			}
			s, age := to.node.SendingOf(to.node.PeerOf(from.id), m, time.Now(), c.extra)
			before := to.node.IsAbandoned(s)
			to.node.Pong(from.id, 0, from.node.Uptime(), liveness.Short)
			drift := (c.gap - c.age) / 1000
			if after := to.node.IsAbandoned(s); before != c.abandoned || after != c.abandoned || age != c.age+drift+1 {
				t.Errorf("%s: age %v; abandoned before the next pong %v, after it %v", name, age, before, after)
			}
		})
	}
}

// Pings that begin only when the answer is overdue prolong a lease for as long as they go on.
func TestContactProlongsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newPairInContact(t)
		time.Sleep(5 * time.Second)
		m := &wire.Message{Kind: wire.Write}
		from.node.Stamp(m, from.node.PeerOf(to.id), time.Now())
		s, _ := to.node.SendingOf(to.node.PeerOf(from.id), m, time.Now(), 0)
		for i := range 20 {
			time.Sleep(liveness.PingEvery)
			if to.node.Pong(from.id, 0, from.node.Uptime(), liveness.Short); to.node.IsAbandoned(s) {
				t.Fatalf("abandoned at pong %d", i)
			}
		}
		if time.Sleep(liveness.LostAfter); !to.node.IsAbandoned(s) {
			t.Error("not abandoned after the last pong")
		}
	})
}

// A sender gives up only when both the request and the silence are old. Before that it warns the other replicas.
func TestSenderKeepsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pinged, warned atomic.Int64
		began := time.Now()
		tc := newTestCluster(t, 3, func(o *Options) {
			o.Silent = func(ring.NodeID) time.Duration { return time.Hour }
			o.Ping = func(ring.NodeID) { pinged.CompareAndSwap(0, int64(time.Since(began))) }
			o.Warn = func(id, _ ring.NodeID) { warned.Store(int64(id)) }
		})
		list := tc.preferenceList("k")
		<-list[2].submitAt(op.Levels{Timeout: time.Minute}, "set", "k", "v").done
		if took := time.Since(began); took < liveness.LostAfter || took > liveness.LostAfter+2*inflight.Tick {
			t.Errorf("given up after %v", took)
		}
		if first := time.Duration(pinged.Load()); first.Truncate(10*time.Millisecond) != liveness.PingEvery {
			t.Errorf("first pinged after %v", first)
		}
		if ring.NodeID(warned.Load()) != list[1].id {
			t.Error("the next replica was not warned")
		}
	})
}

// A pong that has waited must not make later requests look old.
func TestLatePongKeepsThePeersClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := newFiveNodes(t, op.Sloppy, "k")
		n, id := list[0], list[1].id
		n.node.Pong(id, time.Millisecond, n.node.Uptime()+time.Hour, liveness.Short)
		answered := n.node.Uptime() + time.Hour
		time.Sleep(time.Second)
		n.node.Pong(id, time.Second, answered, liveness.Short)
		there, _ := n.node.PeerOf(id).UptimeAt(int64(n.node.Uptime()))
		if ahead := time.Duration(there) - n.node.Uptime(); ahead != time.Hour-time.Millisecond { // clocks drift
			t.Errorf("the peer is ahead by %v", ahead)
		}
	})
}

// A write that was refused as given up has not run, so a sender that still waits sends it again.
func TestWriteRefusedAsGivenUpIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "k")
		time.Sleep(time.Second)
		list[4].node.Pong(list[0].id, 0, list[0].node.Uptime()-1, liveness.Short)
		list[0].node.Pong(list[4].id, 0, list[4].node.Uptime(), liveness.Short)
		r := list[4].submitAt(op.Levels{Timeout: time.Minute}, "set", "k", "v")
		time.Sleep(liveness.LapseAfter + inflight.Tick)
		tc.deliverUntil(r)
		if again := list[4].node.Metrics.Rerouted.Load(); r.Err != nil || again != 1 {
			t.Errorf("%v after it was routed again %d times", r.Err, again)
		}
	})
}

// A pause may come in the middle of a write, after the check of the lead. Old pongs arrive afterwards.
func TestLeaderIsOutOfTouchAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := newFiveNodes(t, op.Sloppy, "k")
		leader, v := list[0].node, list[0].node.View()
		partition := v.Ring.PartitionOf(ring.TokenOf(0, []byte("k")))
		expect := func(when string, out bool) {
			if v.IsOutOfTouch(partition, leader.Uptime()-replicate.TouchWithin(5)) != out {
				t.Errorf("%s, the leader is out of touch: %v", when, !out)
			}
		}
		time.Sleep(time.Minute)
		expect("before the first pong", false)
		leader.Pong(list[1].id, 0, 1, liveness.Short)
		leader.Pong(list[2].id, 0, 1, liveness.Short)
		time.Sleep(time.Minute)
		expect("after a pause", true)
		leader.Pong(list[1].id, time.Minute, 1, liveness.Short)
		expect("after an old pong", true)
		leader.Pong(list[3].id, 0, 1, liveness.Short)
		expect("after the pong of a fallback", true)
		leader.Pong(list[2].id, 0, 1, liveness.Short)
		expect("after the pong of a replica", false)
	})
}

// newPairInContact returns two nodes that have just answered each other's pings.
func newPairInContact(t *testing.T) (from, to *testNode) {
	_, list := newFiveNodes(t, op.Sloppy, "k")
	from, to = list[0], list[1]
	time.Sleep(time.Second)
	from.node.Pong(to.id, 0, to.node.Uptime()-1, liveness.Short)
	to.node.Pong(from.id, 0, from.node.Uptime(), liveness.Short)
	return from, to
}
