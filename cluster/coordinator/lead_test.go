package coordinator

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// leadExchange lets the nodes of a test cluster ask each other for leads, as package lead does.
type leadExchange struct {
	t       *testing.T
	cluster *testCluster
	wg      sync.WaitGroup
}

// options has a node ask for leads.
func (l *leadExchange) options(o *Options) {
	o.LeadsDue = func() { l.wg.Go(func() { l.ask(l.cluster.nodes[o.Self]) }) }
}

// ask sends the requests that are due, now or later.
func (l *leadExchange) ask(n *testNode) {
	stamp, err := n.node.Options.Clock.Now()
	if err != nil {
		l.t.Error(err)
	}
	a := n.node.Step(owner.Event{Kind: owner.Timer, Stamp: stamp})
	for _, ask := range a.Asks {
		other := l.cluster.nodes[ask.Node]
		answers, unfinished, err := other.GiveLead(n.id, &ask.Request)
		if err != nil {
			l.t.Error(err)
		}
		if other.node.View().Epoch > ask.Epoch {
			l.cluster.mu.Lock()
			l.cluster.newerRings = append(l.cluster.newerRings, [2]ring.NodeID{n.id, other.id})
			l.cluster.mu.Unlock()
		}
		for _, w := range unfinished {
			n.Merge(replica.Key{Token: ring.TokenOf(w.DB, w.Key), DB: w.DB, Name: w.Key}, w.Object, func(err error) {
				if err != nil {
					l.t.Error(err)
				}
			})
		}
		n.node.Step(owner.Event{Kind: owner.Answered, Node: ask.Node, Request: &ask.Request, Answers: answers})
	}
	if !a.Due.IsZero() {
		time.Sleep(time.Until(a.Due))
		l.ask(n)
	}
}

// reconnect makes a node lose its leads, and forget who has them.
func (n *testNode) reconnect(peer *testNode) {
	reach := n.node.ReachOf(peer.id)
	n.node.SetReach(peer.id, quorum.Unknown)
	n.node.SetReach(peer.id, reach)
}

// await delivers messages until the requests have ended.
func (l *leadExchange) await(requests ...*clientRequest) {
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		l.cluster.deliverAll()
		left := 0
		for _, r := range requests {
			if !r.finished() {
				left++
			}
		}
		if left == 0 {
			return
		}
		if time.Now().After(end) {
			l.t.Fatalf("%d requests have not ended", left)
		}
	}
}

// Two nodes disagree about which replicas can be reached, so two replicas get an operation on the
// same key at the same time. The second one sees what the first one has stored and not sent yet.
func TestOnlyOneReplicaHasTheLead(t *testing.T) {
	for _, kind := range []string{"incr", "setnx"} {
		synctest.Test(t, func(t *testing.T) {
			l := &leadExchange{t: t}
			l.cluster = newTestCluster(t, 3, l.options)
			list := l.cluster.preferenceList("k")
			first, third := list[0], list[2]
			l.await(first.submit(kind, "another", "v")) // this node gets the lead of some partition
			third.node.SetReach(first.id, quorum.Slow)
			list[1].node.SetReach(first.id, quorum.Slow)
			a := first.submit(kind, "k", "a")
			time.Sleep(50 * time.Millisecond)
			l.cluster.deliver(first, list[1], wire.Read) // in strict mode the operation reads a quorum first
			l.cluster.deliver(list[1], first, wire.ReadReply)
			var late []envelope // the objects that the first replica sends
			for e, ok := l.cluster.take(first, nil, wire.Replicate); ok; e, ok = l.cluster.take(first, nil, wire.Replicate) {
				late = append(late, e)
			}
			if len(late) != 2 || a.finished() {
				t.Fatalf("%s: %d objects are under way, want 2", kind, len(late))
			}
			b := third.submit(kind, "k", "b")
			l.await(b)
			for _, e := range late {
				l.cluster.handle(e)
			}
			l.await(a)
			l.wg.Wait()
			if a.Err != nil || b.Err != nil || string(a.Out) == string(b.Out) {
				t.Errorf("%s: replies %q, %v and %q, %v", kind, a.Out, a.Err, b.Out, b.Err)
			}
		})
	}
}

// Two nodes that each take the other one for the holder of the lead do not wait for each other.
func TestNodesDoNotDelegateToEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leadExchange{t: t}
		l.cluster = newTestCluster(t, 3, l.options)
		list := l.cluster.preferenceList("k")
		partition := l.cluster.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
		for i, other := range map[int]*testNode{1: list[2], 2: list[1]} {
			list[i].node.SetReach(list[0].id, quorum.Slow)
			list[i].node.Step(owner.Event{Kind: owner.Asked, Node: other.id, Request: &owner.Request{Epoch: quorum.EpochOf(l.cluster.ring), Partitions: []ring.Partition{partition}}})
		}
		a := list[1].submit("incr", "k")
		l.await(a)
		l.wg.Wait()
		if a.Err != nil || string(a.Out) != "1" {
			t.Errorf("%q, %v", a.Out, a.Err)
		}
	})
}

// Each of the two nodes holds the key for a write of its own client.
func TestDelegatedWritesDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leadExchange{t: t}
		l.cluster = newTestCluster(t, 3, l.options)
		list := l.cluster.preferenceList("k")
		partition := l.cluster.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
		for i, other := range map[int]*testNode{1: list[2], 2: list[1]} {
			list[i].node.SetReach(list[0].id, quorum.Slow)
			list[i].node.Step(owner.Event{Kind: owner.Asked, Node: other.id, Request: &owner.Request{Epoch: quorum.EpochOf(l.cluster.ring), Partitions: []ring.Partition{partition}}})
		}
		list[2].node.SetReach(list[1].id, quorum.Slow)
		a, b := list[1].submit("incr", "k"), list[2].submit("incr", "k")
		l.await(a, b)
		l.wg.Wait()
		if a.Err != nil || b.Err != nil || string(a.Out) == string(b.Out) {
			t.Errorf("replies %q, %v and %q, %v", a.Out, a.Err, b.Out, b.Err)
		}
	})
}

// A node that has just started may reach only the last replica, which does not know who has the lead.
func TestLeadStaysWithThePrimaryThatOneNodePassesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leadExchange{t: t}
		l.cluster = newTestCluster(t, 3, l.options)
		list := l.cluster.preferenceList("k")
		l.await(list[0].submit("incr", "k"))
		list[1].reconnect(list[2])
		list[2].node.SetReach(list[0].id, quorum.Unknown)
		time.Sleep(time.Second)
		r := list[2].submit("incr", "k")
		l.await(r)
		l.wg.Wait()
		_, leads := list[0].node.Owner.Lead(l.cluster.ring.PartitionOf(ring.TokenOf(0, []byte("k"))))
		if !leads || r.Err != nil || string(r.Out) != "2" {
			t.Errorf("%q, %v; the first replica leads: %v", r.Out, r.Err, leads)
		}
	})
}

// A transaction on several nodes could not run again, so the end of a lead must not stop its commit.
func TestGrantOutlastsAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leadExchange{t: t}
		l.cluster = newTestCluster(t, 3, l.options)
		list := l.cluster.preferenceList("k")
		n := list[0]
		n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		l.await(n.submit("incr", "k"))
		r := (&txnScene{tags: strings.NewReplacer()}).run(n, "incr k; sleep 300ms")
		time.AfterFunc(250*time.Millisecond, func() { n.reconnect(list[2]) })
		l.await(r)
		l.wg.Wait()
		if again := n.node.Metrics.TransactionConflicts.Load(); again != 0 || r.Err != nil || string(r.Out) != "2," {
			t.Errorf("%q, %v after %d conflicts", r.Out, r.Err, again)
		}
	})
}

// A node that is about to stop runs no operation that depends on the value. The node that has
// forwarded it sends it to the next replica, before it hears that the node is gone.
func TestStoppingNodeRunsNoDependentOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leadExchange{t: t}
		l.cluster = newTestCluster(t, 3, l.options)
		list := l.cluster.preferenceList("k")
		l.await(list[1].submit("incr", "k"))
		if err := list[0].StopLeading(t.Context()); err != nil {
			t.Fatal(err)
		}
		a := list[1].submit("incr", "k")
		l.await(a)
		l.wg.Wait()
		if _, leads := list[1].node.Owner.Lead(l.cluster.ring.PartitionOf(ring.TokenOf(0, []byte("k")))); !leads || string(a.Out) != "2" {
			t.Errorf("the next replica has the lead: %v; it answers %q, %v", leads, a.Out, a.Err)
		}
	})
}

// A node that stops being a replica and becomes one again does not have the lead. Other nodes may
// have taken it without asking this one.
func TestLeadEndsWhenNodeStopsReplicating(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leadExchange{t: t}
		j := newTransferTest(t, 0, l.options)
		l.cluster = j.testCluster
		j.adoptRing(j.rings[1], j.all()...)
		l.await(j.from.submit("incr", j.key))
		leads := func() bool { _, held := j.from.node.Owner.Lead(j.partition); return held }
		if !leads() {
			t.Fatal("the node does not have the lead")
		}
		j.adoptRing(j.rings[2], j.from)
		if leads() {
			t.Error("the node has the lead of a partition that it does not replicate")
		}
		l.wg.Wait()
	})
}

// While a partition moves, and nodes disagree about the ring and about which nodes answer promptly,
// all INCR replies differ. All nodes have the same clock here, so they often ask for a lead with
// the same timestamp.
func TestIncrRepliesAreUniqueDuringTransfer(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			v := &randomTransfer{t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 1)), heldLinks: make(map[[2]ring.NodeID]bool)}
			l := &leadExchange{t: t}
			v.transferTest = newTransferTest(t, int(seed%3), l.options)
			l.cluster = v.testCluster
			v.runIncrements(l)
			for _, n := range v.all() {
				n.stop()
				n.node.Options.Replica.Close()
			}
		})
	}
}

func (v *randomTransfer) runIncrements(l *leadExchange) {
	v.adoptRing(v.rings[0], v.all()...)
	var all []*clientRequest
	for steps := 0; steps < 1500 || v.stage < 6; steps++ {
		switch c := v.rnd.IntN(100); {
		case c < 10 && len(all) < 400:
			all = append(all, v.anyNode().submit("incr", v.key))
		case c < 12:
			v.advance()
		case c < 15:
			v.adoptRing(v.rings[v.publishedRing()], v.anyNode())
		case c < 17:
			v.anyNode().node.SetReach(v.anyNode().id, []quorum.Reach{quorum.Slow, quorum.Up}[v.rnd.IntN(2)])
		case c < 19:
			v.fetchRing()
		case c < 20:
			time.Sleep(time.Millisecond)
		default:
			v.deliverAny()
		}
		if v.stage%2 == 1 && steps > 1500 {
			v.adoptRing(v.rings[v.publishedRing()], v.from, v.to)
		}
	}
	v.adoptRing(v.rings[3], v.all()...)
	l.await(all...)
	l.wg.Wait()
	seen, failed := make(map[int]int), 0
	for _, r := range all {
		if r.Err != nil {
			failed++
			continue
		}
		n, err := strconv.Atoi(string(r.Out))
		if seen[n]++; err != nil || seen[n] > 1 || n > len(all) {
			v.t.Errorf("seed %d: reply %q is a duplicate, or no count", v.seed, r.Out)
		}
	}
	if failed > len(all)/10 {
		v.t.Errorf("seed %d: %d of %d failed", v.seed, failed, len(all))
	}
}
