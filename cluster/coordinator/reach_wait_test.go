package coordinator

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// setUnknown makes other nodes Unknown to a node.
func (n *testNode) setUnknown(others ...*testNode) {
	for _, other := range others {
		n.node.SetReach(other.id, quorum.Unknown)
	}
}

// settle lets timers fire and delivers messages until none are under way.
func (tc *testCluster) settle() {
	for range 4 {
		tc.deliverAll()
		time.Sleep(3 * inflight.Tick)
	}
}

// requestKinds has operations with an argument, and their replies when the key has the value "old".
var requestKinds = [][3]string{{"get", "", "old"}, {"setnx", "mine", "0"}, {"setxx", "new", "1"}, {"get", "", "new"}}

// A node that has just started is connected to two fallbacks first, which hold nothing. Its
// requests wait until enough replicas are connected, even if one of them is down.
func TestNoFallbackServesForUnknownReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, last := range []quorum.Reach{quorum.Up, quorum.Down} { // the reach of the last replica, once it is known
			for at := range 5 {
				tc, list := newFiveNodes(t, op.Sloppy, "k")
				entry := list[at]
				list[0].submit("set", "k", "old")
				tc.settle()
				others := slices.DeleteFunc(slices.Clone(list[:3]), func(n *testNode) bool { return n == entry })
				for _, c := range requestKinds {
					entry.setUnknown(others...)
					r := entry.submit(c[0], "k", c[1])
					tc.settle()
					if r.finished() {
						t.Fatalf("at %d, %s: %q, %v before a replica is connected", at, c[0], r.Out, r.Err)
					}
					for _, n := range others {
						entry.node.SetReach(n.id, quorum.Up)
					}
					entry.node.SetReach(others[len(others)-1].id, last)
					tc.settle()
					if !r.finished() || r.Err != nil || string(r.Out) != c[2] {
						t.Fatalf("at %d, %s: finished %v, %q, %v", at, c[0], r.finished(), r.Out, r.Err)
					}
				}
			}
		}
	})
}

// Once the replicas are known to be down, fallbacks serve the waiting requests. Otherwise these are
// refused at their deadline, and nothing was written.
func TestHeldRequestEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
			tc, list := newFiveNodes(t, mode, "k")
			entry := list[4]
			entry.setUnknown(list[:3]...)
			w := entry.submit("set", "k", "v")
			tc.settle()
			if w.finished() {
				t.Fatalf("%v: %v", mode, w.Err)
			}
			for _, n := range list[:3] {
				entry.node.SetReach(n.id, quorum.Down)
			}
			tc.settle()
			<-w.done
			if mode == op.Sloppy && w.Err != nil || mode == op.Strict && !errors.Is(w.Err, op.ErrNoQuorum) {
				t.Errorf("%v: all replicas down: %v", mode, w.Err)
			}
			entry.setUnknown(list[0])
			for _, operation := range []string{"set", "get", "setnx"} {
				began := time.Now()
				r := entry.submitAt(op.Levels{Timeout: 300 * time.Millisecond}, operation, "k", "w")
				<-r.done
				if passed := time.Since(began); !errors.Is(r.Err, op.ErrNoQuorum) || passed < 300*time.Millisecond || passed > 400*time.Millisecond {
					t.Errorf("%v, %s: %v after %v", mode, operation, r.Err, passed)
				}
			}
			if _, sent := tc.take(entry, nil, 0); sent {
				t.Errorf("%v: a message was sent", mode)
			}
		}
	})
}

// A soft primary that has just started does not know yet which nodes can acknowledge a forwarded
// write. The write waits, and runs once.
func TestForwardedWriteWaitsForUnknownReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, reach := range []quorum.Reach{quorum.Up, quorum.Unknown} {
			tc, list := newFiveNodes(t, op.Sloppy, "k")
			list[0].setUnknown(list[1], list[2])
			w := list[4].submitAt(op.Levels{Timeout: 300 * time.Millisecond}, "append", "k", "v")
			tc.settle()
			if w.finished() {
				t.Fatalf("ended with %v before a replica was connected", w.Err)
			}
			list[0].node.SetReach(list[1].id, reach)
			for !w.finished() {
				tc.settle()
			}
			if reach == quorum.Up && w.Err != nil || reach == quorum.Unknown && !errors.Is(w.Err, op.ErrNoQuorum) {
				t.Errorf("%v", w.Err)
			}
			want := "v"
			if reach == quorum.Unknown {
				want = ""
			}
			if got := tc.getFromAll(list[1], "k"); got != want {
				t.Errorf("the key holds %q, want %q", got, want)
			}
		}
	})
}

// A replica whose connection breaks during a read may be up. No fallback is asked in its place
// until it is known to be down.
func TestReadAsksFallbackOnlyOnceReplicaIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, reach := range []quorum.Reach{quorum.Up, quorum.Down} {
			tc, list := newFiveNodes(t, op.Sloppy, "k")
			list[0].submit("set", "k", "v")
			tc.settle()
			r := list[4].submit("get", "k")
			for _, n := range list[:3] {
				list[4].node.SetReach(n.id, quorum.Unknown)
				list[4].Lost(n.id)
			}
			for ok := true; ok; { // all messages under way are lost
				_, ok = tc.take(nil, nil, 0)
			}
			tc.settle()
			if r.finished() {
				t.Fatalf("answered by fallbacks: %q, %v", r.Out, r.Err)
			}
			for _, n := range list[:3] {
				list[4].node.SetReach(n.id, reach)
			}
			tc.settle()
			if want := map[quorum.Reach]string{quorum.Up: "v"}[reach]; !r.finished() || r.Err != nil || string(r.Out) != want {
				t.Errorf("finished %v, %q, %v, want %q", r.finished(), r.Out, r.Err, want)
			}
		}
	})
}

// If enough other replicas take a write, no fallback takes it for an Unknown one, since reads would
// not ask that fallback. The soft primary keeps a hint instead.
func TestUnknownReplicaGetsHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "k")
		list[0].setUnknown(list[2])
		w := list[0].submit("set", "k", "v")
		tc.settle()
		if w.Err != nil || !slices.Equal(list[0].hintTargets("k"), []ring.NodeID{list[2].id}) || list[3].hasRecord("k") || list[4].hasRecord("k") {
			t.Errorf("%v, hints for %v, at fallbacks %v, %v", w.Err, list[0].hintTargets("k"), list[3].hasRecord("k"), list[4].hasRecord("k"))
		}
	})
}

// While a node starts, replicas that are down may be starting, too.
func TestStartingNodeWaitsForReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "k")
		entry := list[3]
		entry.node.SetStarting(true)
		for _, n := range list[:3] {
			entry.node.SetReach(n.id, quorum.Down)
		}
		for i, operation := range []string{"get", "setnx"} {
			r := entry.submit(operation, "k", "v")
			tc.settle()
			if r.finished() {
				t.Fatalf("%s: %q, %v", operation, r.Out, r.Err)
			}
			entry.node.SetStarting(false)
			tc.settle()
			if !r.finished() || r.Err != nil {
				t.Fatalf("%s: finished %v, %v", operation, r.finished(), r.Err)
			}
			entry.node.SetStarting(i == 0)
		}
	})
}

// A user who turns out to be deleted may have sent what waits for the first connections.
func TestRefusedHeldRequestsDoNotRunLater(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		s.a.node.SetReach(s.b.id, quorum.Unknown)
		s.a.node.SetReach(s.c.id, quorum.Unknown)
		script := &clientRequest{done: make(chan struct{})}
		script.Request = op.Request{Op: op.Transaction, Args: [][]byte{[]byte("?set k v")}, Done: script}
		s.a.Submit(&script.Request)
		write := s.plain(s.a, "set k v")
		time.Sleep(100 * time.Millisecond)
		s.a.node.RefuseHeld()
		s.a.node.SetReach(s.b.id, quorum.Up)
		s.a.node.SetReach(s.c.id, quorum.Up)
		s.expect(script, op.ErrNoQuorum)
		s.expect(write, op.ErrNoQuorum)
	})
}

// The writes of a pipeline wait in their order.
func TestFollowedWriteWaitsForUnknownReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "k")
		entry := list[4]
		tc.deliverUntil(entry.submit("set", "k", "a"))
		list[0].setUnknown(list[1], list[2])
		first, second := entry.submit("append", "k", "b"), &clientRequest{done: make(chan struct{})}
		second.Request = op.Request{Op: first.Op, Key: first.Key, Args: [][]byte{first.Args[0], first.Key, []byte("c")}, Done: second, After: &first.Request}
		entry.Submit(&second.Request)
		tc.settle()
		tc.bringUp(list[1], list[2])
		tc.deliverUntil(second)
		if got := tc.getFromAll(list[1], "k"); got != "abc" || first.Err != nil || second.Err != nil {
			t.Errorf("the key holds %q after the errors %v and %v", got, first.Err, second.Err)
		}
	})
}
