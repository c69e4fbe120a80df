package coordinator

import (
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// transferTest is a test cluster with the rings of one partition's transfer, for the steps planned,
// copying, switched and done. It has a key of the partition, and the nodes by their role.
type transferTest struct {
	*testCluster
	rings     [4]*ring.Ring
	key       string
	partition ring.Partition
	from, to  *testNode
	staying   []*testNode // replicas before and after the transfer
	outside   *testNode   // never stores the partition
}

// newTransferTest starts a transferTest of five nodes.
func newTransferTest(t *testing.T, pos int, more ...func(*Options)) *transferTest {
	t.Helper()
	return newTransferTestOf(t, 5, pos, more...)
}

// newTransferTestOf starts count nodes with three replicas of each key. It plans to move the
// replica at a position of some partition's preference list. A node that hears of a newer ring gets
// it when fetchRing is called.
func newTransferTestOf(t *testing.T, count, pos int, more ...func(*Options)) *transferTest {
	j := &transferTest{}
	t.Helper()
	j.testCluster = newLeaderlessCluster(t, count, 3, append(more, func(o *Options) {
		o.WriteTimeout, o.ReadTimeout = time.Minute, time.Minute // the machine may be busy
		o.NewerRing = func(id ring.NodeID, _ ring.Epoch) { j.noteNewerRing(o.Self, id) }
	})...)
	for leaver := ring.NodeID(1); leaver <= ring.NodeID(count) && j.from == nil; leaver++ {
		planned, _, err := ring.Replan(j.ring, ring.Decommission{ID: leaver})
		if err != nil {
			t.Fatal(err)
		}
		for p := range ring.Partition(j.ring.Q) {
			tr, ok := planned.TransferOf(p)
			if ok && tr.From == leaver && tr.To != 0 && j.ring.Replicas(p)[pos] == leaver {
				j.rings[0], j.partition, j.from, j.to = planned, p, j.nodes[leaver], j.nodes[tr.To]
				break
			}
		}
	}
	j.nodes[j.ring.Replicas(j.partition)[0]].takeOffice(j.partition)
	for i, step := range []func(*ring.Ring, ring.NodeID, []ring.Partition) (*ring.Ring, error){ringtest.Begin, ringtest.Switch, ringtest.Finish} {
		next, err := step(j.rings[i], j.to.id, []ring.Partition{j.partition})
		if err != nil {
			t.Fatal(err)
		}
		j.rings[i+1] = next
	}
	for _, id := range j.ring.Replicas(j.partition) {
		if id != j.from.id {
			j.staying = append(j.staying, j.nodes[id])
		}
	}
	for id, n := range j.nodes {
		if id != j.to.id && !j.ring.Holds(j.partition, id) {
			j.outside = n
		}
	}
	for i := 0; j.ring.PartitionOf(ring.TokenOf(0, []byte(j.key))) != j.partition; i++ {
		j.key = fmt.Sprint("key", i)
	}
	return j
}

// AdoptRing gives a ring to the nodes that have an older one.
func (j *transferTest) adoptRing(r *ring.Ring, nodes ...*testNode) {
	for _, n := range nodes {
		if r.Epoch > n.node.View().Epoch {
			n.SetRing(r, false)
		}
	}
}

// all returns the nodes in the order of their ids.
func (j *transferTest) all() (list []*testNode) {
	for id := range len(j.nodes) {
		list = append(list, j.nodes[ring.NodeID(id+1)])
	}
	return list
}

// without returns all nodes except some.
func (j *transferTest) without(some ...*testNode) (list []*testNode) {
	for _, n := range j.all() {
		others := true
		for _, s := range some {
			others = others && n != s
		}
		if others {
			list = append(list, n)
		}
	}
	return list
}

// fetchRing gives one node the newer ring that it has heard of.
func (j *transferTest) fetchRing() bool {
	j.mu.Lock()
	if len(j.newerRings) == 0 {
		j.mu.Unlock()
		return false
	}
	b := j.newerRings[0]
	j.newerRings = j.newerRings[1:]
	j.mu.Unlock()
	j.adoptRing(j.nodes[b[1]].node.View().Ring, j.nodes[b[0]])
	return true
}

// finish delivers messages, and lets nodes fetch rings, until a request has ended.
func (j *transferTest) finish(a *clientRequest) {
	j.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !a.finished(); {
		j.deliverAll()
		if !j.fetchRing() && !a.finished() {
			time.Sleep(time.Millisecond)
		}
		if time.Now().After(end) {
			j.t.Fatal("the request has not ended")
		}
	}
	for j.deliverAll(); j.fetchRing(); {
		j.deliverAll()
	}
}

// copyRecords copies the records of the node that leaves to the node that joins, which may answer
// reads then.
func (j *transferTest) copyRecords() {
	from, to := j.from.store, j.to.store
	from.mu.Lock()
	defer from.mu.Unlock()
	to.mu.Lock()
	maps.Copy(to.records, from.records)
	to.mu.Unlock()
	j.to.node.CaughtUp(j.partition)
}

// Requests during a ring change run once, and have the usual replies. No node needs to know the new
// ring before it gets a request.
func TestRequestsDuringRingChange(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	kinds := []string{"set", "append", "setnx", "get"}
	steps := []string{"copying", "switched", "done"}
	for pos := range 2 {
		for s, step := range steps {
			for _, kind := range kinds {
				for entry := range 5 {
					for know := 1; know < 8; know++ {
						for _, moment := range [][]int{{0, 2}, {1}}[pos] {
							name := fmt.Sprintf("position %d, %s, %s at %d, ring known to %d, after %d messages", pos, step, kind, entry, know, moment)
							for _, mode := range []op.Mode{op.Strict, op.Sloppy} {
								synctest.Test(t, func(t *testing.T) {
									runDuringRingChange(t, fmt.Sprint(name, ", ", mode), pos, s, kind, entry, know, moment, mode)
								})
							}
						}
					}
				}
			}
		}
	}
}

func runDuringRingChange(t *testing.T, name string, pos, step int, kind string, entry, know, moment int, mode op.Mode) {
	j := newTransferTest(t, pos, func(o *Options) { o.Defaults.Mode = mode })
	defer func() {
		for _, n := range j.all() {
			n.stop()
			n.node.Options.Replica.Close()
		}
	}()
	before, after := j.rings[step], j.rings[step+1]
	j.adoptRing(before, j.all()...)
	primary := j.nodes[before.Replicas(j.partition)[0]]
	value := "v"
	w := primary.submitAt(op.Levels{W: op.All}, "set", j.key, "v")
	j.finish(w)
	j.copyRecords()
	at := []*testNode{j.from, j.to, j.staying[0], j.staying[1], j.outside}[entry]
	first := [][]*testNode{nil, {at}, {j.from}, {j.to}, j.without(at), j.without(j.from, j.to), j.all(), j.without(at, j.outside, j.from)}[know]
	a := at.submit(kind, j.key, "x")
	for range moment {
		if e, ok := j.take(nil, nil, 0); ok {
			j.handle(e)
		}
	}
	j.adoptRing(after, first...)
	j.finish(a)
	if a.Err != nil {
		t.Fatalf("%s: %v", name, a.Err)
	}
	want := map[string]string{"set": "OK", "append": "", "setnx": "0", "get": value}[kind]
	if string(a.Out) != want {
		t.Errorf("%s: answered %q", name, a.Out)
	}
	j.adoptRing(after, j.all()...)
	j.copyRecords()
	want = map[string]string{"set": "x", "append": "vx", "setnx": "v", "get": "v"}[kind]
	for _, n := range j.without() {
		r := n.submit("get", j.key)
		j.finish(r)
		if r.Err != nil || string(r.Out) != want {
			t.Errorf("%s: %v reads %q, %v", name, n.id, r.Out, r.Err)
		}
	}
	for _, n := range j.all() {
		if n.node.Waiting() > 0 {
			t.Errorf("%s: %d requests wait at %v", name, n.node.Waiting(), n.id)
		}
	}
}

// A write that reaches no replica before its deadline was not run, and ends in ErrChanging.
func TestUnroutableWriteIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // in a bubble, no message is under way when the deadline is over
		j := newTransferTest(t, 0)
		j.adoptRing(j.rings[0], j.all()...)
		j.adoptRing(j.rings[3], j.without(j.outside)...)
		a := j.outside.submitAt(op.Levels{Timeout: time.Second}, "set", j.key, "v")
		for ; !a.finished(); time.Sleep(time.Millisecond / 8) {
			j.deliverAll() // no node fetches a ring
		}
		if a.Err != op.ErrChanging {
			t.Fatal(a.Err)
		}
		for _, n := range j.all() {
			if n.hasRecord(j.key) {
				t.Errorf("%v has stored the write", n.id)
			}
		}
	})
}

// A node that gets a refusal from a node with a newer ring fetches that ring.
func TestNodeWithOlderRingIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newTransferTest(t, 0)
		j.adoptRing(j.rings[1], j.without(j.outside)...)
		a := j.outside.submit("set", j.key, "v")
		j.deliver(j.outside, j.from, wire.Write)
		j.deliver(j.from, j.outside, wire.WriteReply)
		if len(j.newerRings) != 1 || j.newerRings[0] != [2]ring.NodeID{j.outside.id, j.from.id} {
			t.Fatalf("nodes that have heard of a newer ring: %v", j.newerRings)
		}
		if j.finish(a); a.Err != nil || !j.to.hasRecord(j.key) {
			t.Fatalf("%v, the partner has the record: %v", a.Err, j.to.hasRecord(j.key))
		}
	})
}

// All replicas refuse a node that has an old ring. The fallbacks of that ring hold nothing of the
// key, so the read must not take their answers for a quorum.
func TestReadByOlderRingAsksNoFallbacks(t *testing.T) {
	j := newTransferTestOf(t, 6, 0, func(o *Options) { o.Defaults.Mode = op.Sloppy })
	j.adoptRing(j.rings[0], j.all()...)
	w := j.from.submit("set", j.key, "x")
	j.finish(w)
	j.copyRecords()
	j.adoptRing(j.rings[3], j.from, j.to, j.staying[0], j.staying[1])
	read := j.outside.submit("get", j.key)
	j.deliverAll() // before the reader fetches the ring
	if read.finished() {
		t.Fatalf("answered %q by a ring that all replicas have left", read.Out)
	}
	j.finish(read)
	if got := string(read.Out); got != "x" {
		t.Fatalf("got %q, want x", got)
	}
}

// A write that was late already when a new ring came still ends at its deadline.
func TestRecountedWriteKeepsItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newTransferTest(t, 0)
		j.adoptRing(j.rings[0], j.all()...)
		w := j.from.submitAt(op.Levels{Timeout: time.Second}, "set", j.key, "v")
		time.Sleep(liveness.PingEvery * 3 / 2) // no message is delivered
		j.adoptRing(j.rings[1], j.from)
		time.Sleep(2 * time.Second)
		if synctest.Wait(); !w.finished() || w.Err != op.ErrTimeout {
			t.Fatalf("has ended: %v, with %v", w.finished(), w.Err)
		}
	})
}

// A soft primary loses a partition while its write waits, and gets it back. It may have dropped its copy in
// between, so it has to store the object again before it counts.
func TestWriteOfANodeThatGetsItsPartitionBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newTransferTest(t, 0)
		j.adoptRing(j.rings[3], j.all()...)
		j.to.node.PeerOf(j.to.id).SetReach(quorum.Unknown) // as in a real node
		w := j.to.submitAt(op.Levels{W: op.All, Mode: op.Strict}, "set", j.key, "v")
		for _, r := range j.rings[:2] {
			r.Epoch += j.rings[3].Epoch
			j.adoptRing(r, j.all()...)
		}
		if j.deliverUntil(w); w.Err != nil || !j.to.hasRecord(j.key) {
			t.Errorf("the write ends with %v, and its node has %q", w.Err, j.to.values(j.key))
		}
	})
}
