package coordinator

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// dc returns the data centre of a node.
func (tc *testCluster) dc(id ring.NodeID) string { return tc.ring.Member(id).DC }

// replicasInDC returns the replicas of a key in the data centre of a node, or in the other one.
// They are in the order of the preference list.
func (tc *testCluster) replicasInDC(key string, of *testNode, other bool) (list []*testNode) {
	for _, n := range tc.preferenceList(key) {
		if (tc.dc(n.id) != tc.dc(of.id)) == other {
			list = append(list, n)
		}
	}
	return list
}

// bytesBetweenDCs returns the number of bytes under way between the data centres.
func (tc *testCluster) bytesBetweenDCs() (bytes int) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	for _, e := range tc.queue {
		if tc.dc(e.from) != tc.dc(e.to) {
			bytes += len(e.bytes)
		}
	}
	return bytes
}

// A write crosses the link between data centres once, whatever its level and the client's node, and
// reaches all replicas.
func TestWriteCrossesLinkOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		value := strings.Repeat("v", 1000)
		for _, level := range []op.Level{op.One, op.LocalOne, op.LocalQuorum, op.Quorum, op.EachQuorum, op.All} {
			for entry := range 6 {
				tc := newTestCluster(t, 6)
				primary := tc.preferenceList("k")[0]
				at := tc.preferenceList("k")[entry]
				a := at.submitAt(op.Levels{W: level, Timeout: time.Minute}, "set", "k", value)
				objects, bytes := 0, 0
				for e, ok := tc.take(nil, nil, 0); ok; e, ok = tc.take(nil, nil, 0) {
					if tc.dc(e.from) != tc.dc(e.to) {
						bytes += len(e.bytes)
						if e.kind == wire.Replicate {
							objects++
						}
					}
					tc.handle(e)
				}
				if !a.finished() || a.Err != nil {
					t.Fatalf("%v from %d: %v", level, entry, a.Err)
				}
				limit := 1500 // one object, and acknowledgements
				if tc.dc(at.id) != tc.dc(primary.id) {
					limit += 1100 // the command itself
				}
				if objects != 1 || bytes > limit {
					t.Errorf("%v from %d: %d objects and %d bytes between data centres", level, entry, objects, bytes)
				}
				for _, n := range tc.preferenceList("k") {
					if !n.hasRecord("k") || n.node.Waiting() > 0 {
						t.Errorf("%v from %d: %v has the record: %v, waiting: %d", level, entry, n.id, n.hasRecord("k"), n.node.Waiting())
					}
				}
			}
		}
	})
}

// A relay refuses an object, is lost or stays silent. The other replicas get the object directly. A
// relay keeps a hint for a replica that it cannot reach.
func TestWriteReachesReplicasWhenRelayFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		setUp := func() (tc *testCluster, primary, leader *testNode, rest []*testNode, a *clientRequest) {
			tc = newTestCluster(t, 6)
			primary = tc.preferenceList("k")[0]
			far := tc.replicasInDC("k", primary, true)
			a = primary.submitAt(op.Levels{W: op.EachQuorum, Timeout: time.Minute}, "set", "k", "v")
			return tc, primary, far[0], far[1:], a
		}
		tc, _, leader, _, a := setUp()
		leader.store.failWrites(op.ErrFull) // the relay passes the object on all the same
		tc.deliverAll()
		if !a.finished() || a.Err != nil {
			t.Errorf("with a full disk: %v", a.Err)
		}
		tc, primary, leader, rest, a := setUp()
		tc.drop(primary, leader, wire.Replicate)
		primary.Lost(leader.id)
		tc.deliverAll()
		if !a.finished() || a.Err != nil || primary.node.Metrics.Unrelayed.Load() != 2 || !rest[0].hasRecord("k") || !rest[1].hasRecord("k") {
			t.Errorf("lost: %v, %d sent directly", a.Err, primary.node.Metrics.Unrelayed.Load())
		}
		tc, primary, leader, rest, a = setUp()
		tc.drop(primary, leader, wire.Replicate)
		tc.deliverUntil(a)
		if a.Err != nil || !rest[0].hasRecord("k") || !rest[1].hasRecord("k") {
			t.Errorf("silent: %v", a.Err)
		}
		tc, _, leader, rest, a = setUp()
		leader.node.SetReach(rest[0].id, quorum.Down)
		tc.deliverAll()
		if !a.finished() || a.Err != nil {
			t.Errorf("one replica out of reach: %v", a.Err)
		}
		if owed := leader.hintTargets("k"); len(owed) != 1 || owed[0] != rest[0].id {
			t.Errorf("hints for %v, want %v", owed, rest[0].id)
		}
	})
}

// Which requests succeed at each level if one of two data centres is down, or some replicas of the
// client's data centre.
func TestLevelsOfDataCentres(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			level               op.Level
			hereDown, farDown   int
			wantWrite, wantRead bool
		}{
			{op.LocalOne, 0, 3, true, true},
			{op.LocalQuorum, 0, 3, true, true},
			{op.EachQuorum, 0, 3, false, false},
			{op.Quorum, 0, 3, false, false},
			{op.One, 0, 3, true, true},
			{op.LocalOne, 2, 0, true, true},
			{op.LocalQuorum, 1, 3, true, true},
			{op.LocalQuorum, 2, 0, false, false},
			{op.EachQuorum, 1, 1, true, true},
			{op.EachQuorum, 0, 2, false, false},
			{op.EachQuorum, 2, 0, false, false},
			{op.All, 0, 1, false, false},
		} {
			tc := newTestCluster(t, 6)
			entry := tc.preferenceList("k")[0]
			here, far := tc.replicasInDC("k", entry, false), tc.replicasInDC("k", entry, true)
			down := append(here[len(here)-c.hereDown:], far[:c.farDown]...)
			for _, n := range tc.preferenceList("k") {
				for _, d := range down {
					if !slices.Contains(down, n) {
						n.node.SetReach(d.id, quorum.Down)
					}
				}
			}
			entry.submit("set", "k", "before")
			tc.deliverAll()
			for _, operation := range []string{"set", "get"} {
				want := c.wantWrite
				if operation == "get" {
					want = c.wantRead
				}
				a := entry.submitAt(op.Levels{R: c.level, W: c.level, Timeout: time.Minute}, operation, "k", "v")
				tc.deliverAll()
				if !a.finished() || want != (a.Err == nil) || !want && !errors.Is(a.Err, op.ErrNoQuorum) {
					t.Errorf("%s at %v with %d down here and %d there: finished %v, %v", operation, c.level, c.hereDown, c.farDown, a.finished(), a.Err)
				}
			}
			if !strings.HasPrefix(c.level.String(), "local") {
				continue
			}
			// Local reads send nothing to the other data centre.
			a := entry.submitAt(op.Levels{R: c.level, Timeout: time.Minute}, "get", "k")
			if bytes := tc.bytesBetweenDCs(); bytes != 0 {
				t.Errorf("a read at %v sends %d bytes to the other data centre", c.level, bytes)
			}
			tc.deliverAll()
			if c.wantRead && string(a.Out) != "v" {
				t.Errorf("read at %v: %q", c.level, a.Out)
			}
		}
	})
}

// The replicas of one data centre have acknowledged a write at a local level. An operation of a
// client there sees that write. It does so even at a soft primary in the other data centre, whose
// replicas lack the write.
func TestConditionSeesLocalWriteOfOtherDataCentre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, level := range []op.Level{op.LocalOne, op.LocalQuorum} {
			for _, how := range []struct{ op, want string }{{"setxx", "1"}, {"setnx", "0"}} {
				tc := newTestCluster(t, 6)
				primary := tc.preferenceList("k")[0]
				here, there := tc.replicasInDC("k", primary, true), tc.replicasInDC("k", primary, false)
				reach := func(r quorum.Reach) {
					for _, a := range here {
						for _, b := range there {
							a.node.SetReach(b.id, r)
							b.node.SetReach(a.id, r)
						}
					}
				}
				levels := op.Levels{R: level, W: level, Timeout: time.Minute}
				reach(quorum.Down)
				cut := here[0].submitAt(levels, "set", "k", "v")
				tc.deliverBetween(here[0], here[1])
				tc.deliverBetween(here[1], here[0])
				if !cut.finished() || cut.Err != nil {
					t.Fatalf("%v while the link is cut: %v", level, cut.Err)
				}
				tc.queue = nil // the third replica has not got the write
				reach(quorum.Up)
				primary.node.SetReach(here[0].id, quorum.Slow) // the other two are asked last
				primary.node.SetReach(here[1].id, quorum.Slow)
				a := here[2].submitAt(levels, how.op, "k", "w")
				tc.deliverAll()
				if !a.finished() || a.Err != nil || string(a.Out) != how.want {
					t.Errorf("%s at %v: %q, %v; want %s", how.op, level, a.Out, a.Err, how.want)
				}
			}
		}
	})
}

// The data centre of the soft primary holds a value that the client's data centre lacks. An
// operation without an effect, whose reply depends on the value, sends it there before it answers.
func TestValueOfReplyReachesDataCentreOfClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, level := range []op.Level{op.LocalOne, op.LocalQuorum} {
			tc := newTestCluster(t, 6)
			primary := tc.preferenceList("k")[0]
			here, there := tc.replicasInDC("k", primary, true), tc.replicasInDC("k", primary, false)
			a := there[0].submitAt(op.Levels{W: level, Timeout: time.Minute}, "set", "k", "v")
			for _, n := range there {
				tc.deliverBetween(primary, n)
				tc.deliverBetween(n, primary)
			}
			if !a.finished() || a.Err != nil {
				t.Fatalf("%v: %v", level, a.Err)
			}
			tc.queue = nil // the other data centre has not got the write
			a = here[0].submitAt(op.Levels{R: level, W: level, Timeout: time.Minute}, "setnx", "k", "w")
			for range 1000 {
				if e, ok := tc.take(nil, nil, 0); ok {
					tc.handle(e)
				}
			}
			if !a.finished() || a.Err != nil || string(a.Out) != "0" {
				t.Fatalf("setnx at %v: finished %v, %q, %v", level, a.finished(), a.Out, a.Err)
			}
			if holding := slices.IndexFunc(here, func(n *testNode) bool { return n.hasRecord("k") }); holding < 0 {
				t.Errorf("%v: no replica in the client's data centre holds the value that the reply depends on", level)
			}
		}
	})
}
