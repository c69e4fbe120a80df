package coordinator

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// watch is five nodes in the order of the key "k". It stands for their pings, and for package reach.
type watch struct {
	*testCluster
	list   []*testNode
	silent sync.Map // by node: since when
}

func newWatch(t *testing.T) *watch {
	w := &watch{}
	w.testCluster, w.list = newFiveNodes(t, op.Sloppy, "k")
	time.Sleep(time.Second)
	for _, n := range w.list {
		n.node.Options.Silent = w.silence
		n.node.Options.Lost = func(id ring.NodeID) { n.node.SetReach(id, quorum.Suspect) }
	}
	w.ping()
	return w
}

func (w *watch) silence(id ring.NodeID) time.Duration {
	if since, ok := w.silent.Load(id); ok {
		return time.Since(since.(time.Time))
	}
	return 0
}

func (w *watch) fallSilent(nodes ...*testNode) {
	for _, n := range nodes {
		w.silent.Store(n.id, time.Now())
	}
}

// ping lets all nodes that are not silent beat, and answer each other's pings.
func (w *watch) ping() {
	for _, from := range w.list {
		if w.silence(from.id) > 0 {
			continue
		}
		from.Heartbeat()
		for _, to := range w.list {
			if to != from && w.silence(to.id) == 0 {
				from.node.Pong(to.id, 0, to.node.Uptime()-1, to.node.Support(from.id))
			}
		}
	}
}

// run delivers messages until a request ends or a time has passed. Those for some nodes stay under way. It returns how
// long it has taken.
func (w *watch) run(r *clientRequest, most time.Duration, slow ...*testNode) time.Duration {
	began := time.Now()
	for i := 0; !r.finished() && time.Since(began) < most; i++ {
		if time.Sleep(2 * time.Millisecond); i%25 == 0 {
			w.ping()
		}
		for _, from := range w.list {
			for _, to := range w.list {
				if !slices.Contains(slow, to) {
					w.deliverBetween(from, to)
				}
			}
		}
	}
	return time.Since(began)
}

func (w *watch) fallbacks() (n uint64) {
	for _, node := range w.list {
		n += node.node.Metrics.FallbackWrites.Load() + node.node.Metrics.FallbackReads.Load()
	}
	return n
}

// readsFirst makes the next write of the key that depends on its value read a quorum.
func (w *watch) readsFirst() {
	w.deliverUntil(w.list[0].submit("setnx", "k", "v"))
	w.list[0].node.Note(owner.Stale, w.ring.PartitionOf(ring.TokenOf(0, []byte("k"))))
}

func isAbout(took, want time.Duration) bool { return took >= want && took <= want+liveness.QuietAfter }

// waits are the ways in which a request waits for others. at and slow are places in the preference list.
var waits = []struct {
	name    string
	at      int
	command []string
	slow    []int
}{
	{"a forwarded write", 4, []string{"set", "k", "v"}, []int{0}},
	{"a replication", 0, []string{"set", "k", "v"}, []int{1, 2}},
	{"a forwarded replication", 4, []string{"set", "k", "v"}, []int{1, 2}},
	{"a read", 0, []string{"get", "k"}, []int{1, 2}},
	{"the read of a write", 0, []string{"setnx", "k", "w"}, []int{1, 2}},
}

// eachWait starts each kind of wait at some levels.
func eachWait(t *testing.T, l op.Levels, check func(t *testing.T, w *watch, r *clientRequest, slow []*testNode)) {
	for _, c := range waits {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWatch(t)
				w.readsFirst()
				w.settle()
				var slow []*testNode
				for _, i := range c.slow {
					slow = append(slow, w.list[i])
				}
				check(t, w, w.list[c.at].submitAt(l, c.command[0], c.command[1:]...), slow)
			})
		})
	}
}

func TestRequestWaitsForNodesThatAreHeard(t *testing.T) {
	eachWait(t, op.Levels{}, func(t *testing.T, w *watch, r *clientRequest, slow []*testNode) {
		if w.run(r, 5*time.Second, slow...); r.finished() {
			t.Fatalf("it ends with %v", r.Err)
		}
		if w.run(r, time.Second); !r.finished() || r.Err != nil || w.fallbacks() > 0 {
			t.Errorf("finished: %v, with %v and %d fallbacks", r.finished(), r.Err, w.fallbacks())
		}
	})
}

func TestRequestEndsAtItsLimit(t *testing.T) {
	eachWait(t, op.Levels{Mode: op.Strict}, func(t *testing.T, w *watch, r *clientRequest, slow []*testNode) {
		if took := w.run(r, 2*liveness.Limit, slow...); r.Err == nil || took > liveness.Limit+5*time.Second {
			t.Errorf("%v after %v", r.Err, took)
		}
	})
}

func TestTimeoutOfAClientIsNotProlonged(t *testing.T) {
	const timeout = 800 * time.Millisecond
	eachWait(t, op.Levels{Timeout: timeout}, func(t *testing.T, w *watch, r *clientRequest, slow []*testNode) {
		if took := w.run(r, time.Minute, append(slow, w.list[3], w.list[4])...); r.Err == nil || took > timeout+liveness.PingEvery {
			t.Errorf("%v after %v", r.Err, took)
		}
	})
}

func TestOnlyAVerdictAsksFallbacks(t *testing.T) {
	for name, c := range map[string]struct {
		happens func(w *watch)
		timeout time.Duration
		want    time.Duration
	}{
		"lost": {func(w *watch) { w.fallSilent(w.list[1:3]...) }, 0, liveness.LostAfter},
		"loaded and lost": {func(w *watch) {
			w.fallSilent(w.list[1:3]...)
			for _, n := range w.list[1:3] {
				w.list[0].node.PeerOf(n.id).NoteLoaded(w.list[0].node.Uptime())
			}
		}, 0, liveness.LongLostAfter},
		"one is lost, and one degraded": {func(w *watch) {
			w.list[0].node.SetReach(w.list[1].id, quorum.Down)
			w.list[0].node.SetOutlier(w.list[2].id, true)
		}, 0, liveness.PingEvery},
		"no time for a verdict": {func(*watch) {}, 600 * time.Millisecond, 600*time.Millisecond - liveness.LastChance},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWatch(t)
			w.deliverUntil(w.list[0].submit("set", "k", "v"))
			w.settle()
			c.happens(w)
			r := w.list[0].submitAt(op.Levels{Timeout: c.timeout}, "set", "k", "w")
			if took := w.run(r, time.Minute, w.list[1:3]...); r.Err != nil || !isAbout(took, c.want) {
				t.Errorf("%s: %v after %v, want %v", name, r.Err, took, c.want)
			}
		})
	}
}

func TestNewWritesWaitForAQuietPrimary(t *testing.T) {
	for _, comesBack := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWatch(t)
			primary, entry := w.list[0], w.list[4]
			w.fallSilent(primary)
			w.run(entry.submit("set", "k", "first"), liveness.QuietAfter+2*inflight.Tick, primary)
			r := entry.submit("set", "k", "second")
			if w.run(r, liveness.QuietAfter, primary); entry.node.Metrics.Forwards.Load() != 1 {
				t.Fatal("the write has left its node")
			}
			var slow []*testNode
			if comesBack {
				w.silent.Clear()
			} else {
				slow = append(slow, primary)
			}
			if w.run(r, time.Second, slow...); !r.finished() || r.Err != nil {
				t.Errorf("the primary comes back: %v; finished: %v, with %v", comesBack, r.finished(), r.Err)
			}
			if isMoved := entry.node.ReachOf(primary.id) != quorum.Up; isMoved == comesBack {
				t.Errorf("the primary comes back: %v; it is avoided: %v", comesBack, isMoved)
			}
		})
	}
}

// The sender gives up a write to a degraded node that it still hears, and that node must not begin it afterwards.
func TestWithdrawnSupportEndsALease(t *testing.T) {
	for _, lease := range []time.Duration{liveness.LostAfter, liveness.LongLostAfter} {
		synctest.Test(t, func(t *testing.T) {
			w := newWatch(t)
			primary, entry := w.list[0], w.list[4]
			if lease == liveness.LongLostAfter {
				entry.node.PeerOf(primary.id).NoteLoaded(entry.node.Uptime())
			}
			r := entry.submit("set", "k", "v")
			write, _ := w.take(entry, primary, wire.Write)
			w.run(r, 2*time.Second)
			entry.node.SetOutlier(primary.id, true)
			began := time.Now()
			for entry.node.Metrics.AbandonedForwards.Load() == 0 && time.Since(began) < time.Minute {
				w.run(r, liveness.PingEvery/2, w.list...)
			}
			if w.handle(write); !isAbout(time.Since(began), lease) || primary.hasRecord("k") {
				t.Errorf("given up after %v, want %v; the write has run: %v", time.Since(began), lease, primary.hasRecord("k"))
			}
		})
	}
}

// A node keeps its leads through each pause in which no peer can have found it lost, and through no other.
func TestPauseEndsLeadsOnlyIfAPeerCanHaveFoundTheNodeLost(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		last  liveness.Support // of one peer; the others give long support
		pause time.Duration
		keeps bool
	}{
		{liveness.Short, 550 * ms, true}, {liveness.Short, 650 * ms, false},
		{liveness.Long, 1450 * ms, true}, {liveness.Long, 1550 * ms, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWatch(t)
			n, partition := w.list[0], w.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
			w.deliverUntil(n.submit("setnx", "k", "v"))
			for _, peer := range w.list[1:4] {
				n.node.Pong(peer.id, 0, 1, liveness.Long)
			}
			n.node.Pong(w.list[4].id, 0, 1, c.last)
			time.Sleep(ms)
			n.Heartbeat()
			time.Sleep(c.pause)
			n.Heartbeat()
			if _, keeps := n.node.Owner.Lead(partition); keeps != c.keeps {
				t.Errorf("support %d, a pause of %v: the node keeps its lead: %v", c.last, c.pause, keeps)
			}
		})
	}
}
