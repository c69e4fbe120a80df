package coordinator

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// reconnect makes a node lose its leads, and forget who has them.
func (n *testNode) reconnect(peer *testNode) {
	reach := n.node.ReachOf(peer.id)
	n.node.SetReach(peer.id, quorum.Unknown)
	n.node.SetReach(peer.id, reach)
}

// await delivers messages until the requests have ended.
func (tc *testCluster) await(requests ...*clientRequest) {
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		tc.deliverAll()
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
			tc.t.Fatalf("%d requests have not ended", left)
		}
	}
}

// Two nodes disagree about which replicas can be reached, so two replicas get an operation on the
// same key at the same time. The second one sees what the first one has stored and not sent yet.
func TestOnlyOneReplicaHasTheLead(t *testing.T) {
	for _, kind := range []string{"incr", "setnx"} {
		synctest.Test(t, func(t *testing.T) {
			tc := newLeaderlessCluster(t, 3, 3)
			list := tc.preferenceList("k")
			first, third := list[0], list[2]
			tc.await(first.submit(kind, "another", "v")) // this node gets the lead of some partition
			third.node.SetReach(first.id, quorum.Slow)
			list[1].node.SetReach(first.id, quorum.Slow)
			a := first.submit(kind, "k", "a")
			time.Sleep(50 * time.Millisecond)
			var late []envelope // the objects that the first replica sends
			for e, ok := tc.take(first, nil, wire.Replicate); ok; e, ok = tc.take(first, nil, wire.Replicate) {
				late = append(late, e)
			}
			if len(late) != 2 || a.finished() {
				t.Fatalf("%s: %d objects are under way, want 2", kind, len(late))
			}
			b := third.submit(kind, "k", "b")
			tc.await(b)
			for _, e := range late {
				tc.handle(e)
			}
			tc.await(a)
			tc.asking.Wait()
			if a.Err != nil || b.Err != nil || string(a.Out) == string(b.Out) {
				t.Errorf("%s: replies %q, %v and %q, %v", kind, a.Out, a.Err, b.Out, b.Err)
			}
		})
	}
}

// Two nodes that each take the other one for the holder of the lead do not wait for each other.
func TestNodesDoNotDelegateToEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newLeaderlessCluster(t, 3, 3)
		list := tc.preferenceList("k")
		partition := tc.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
		for i, other := range map[int]*testNode{1: list[2], 2: list[1]} {
			list[i].node.SetReach(list[0].id, quorum.Slow)
			list[i].node.Step(owner.Event{Kind: owner.Asked, Node: other.id, Request: &owner.Request{Epoch: quorum.EpochOf(tc.ring), Partitions: []ring.Partition{partition}}})
		}
		a := list[1].submit("incr", "k")
		tc.await(a)
		tc.asking.Wait()
		if a.Err != nil || string(a.Out) != "1" {
			t.Errorf("%q, %v", a.Out, a.Err)
		}
	})
}

// Each of the two nodes holds the key for a write of its own client.
func TestDelegatedWritesDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newLeaderlessCluster(t, 3, 3)
		list := tc.preferenceList("k")
		partition := tc.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
		for i, other := range map[int]*testNode{1: list[2], 2: list[1]} {
			list[i].node.SetReach(list[0].id, quorum.Slow)
			list[i].node.Step(owner.Event{Kind: owner.Asked, Node: other.id, Request: &owner.Request{Epoch: quorum.EpochOf(tc.ring), Partitions: []ring.Partition{partition}}})
		}
		list[2].node.SetReach(list[1].id, quorum.Slow)
		a, b := list[1].submit("incr", "k"), list[2].submit("incr", "k")
		tc.await(a, b)
		tc.asking.Wait()
		if a.Err != nil || b.Err != nil || string(a.Out) == string(b.Out) {
			t.Errorf("replies %q, %v and %q, %v", a.Out, a.Err, b.Out, b.Err)
		}
	})
}

// Each of the first two replicas has given the lead to the other one, which had a newer ring.
func TestCrossingDelegationsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newLeaderlessCluster(t, 3, 3)
		list := tc.preferenceList("k")
		partition := tc.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
		for i := range 2 {
			request := &owner.Request{Epoch: quorum.EpochOf(tc.ring) + 1, Partitions: []ring.Partition{partition}}
			list[i].node.Step(owner.Event{Kind: owner.Asked, Node: list[1-i].id, Request: request})
		}
		list[1].node.SetReach(list[0].id, quorum.Slow)
		a, b := list[0].submit("incr", "k"), list[1].submit("incr", "k")
		for _, e := range tc.takeAll() {
			tc.handle(e)
		}
		next := *tc.ring
		next.Epoch++
		for _, n := range list {
			n.SetRing(&next, false)
		}
		tc.await(a, b)
		tc.asking.Wait()
		if a.Err != nil || b.Err != nil || string(a.Out) == string(b.Out) {
			t.Errorf("replies %q, %v and %q, %v", a.Out, a.Err, b.Out, b.Err)
		}
	})
}

// A node that has just started may reach only the last replica, which does not know who has the lead.
func TestLeadStaysWithThePrimaryThatOneNodePassesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newLeaderlessCluster(t, 3, 3)
		list := tc.preferenceList("k")
		tc.await(list[0].submit("incr", "k"))
		list[1].reconnect(list[2])
		list[2].node.SetReach(list[0].id, quorum.Unknown)
		time.Sleep(time.Second)
		r := list[2].submit("incr", "k")
		tc.await(r)
		tc.asking.Wait()
		_, leads := list[0].node.Owner.Lead(tc.ring.PartitionOf(ring.TokenOf(0, []byte("k"))))
		if !leads || r.Err != nil || string(r.Out) != "2" {
			t.Errorf("%q, %v; the first replica leads: %v", r.Out, r.Err, leads)
		}
	})
}

// A transaction on several nodes could not run again, so the end of a lead must not stop its commit.
func TestGrantOutlastsAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newLeaderlessCluster(t, 3, 3)
		list := tc.preferenceList("k")
		n := list[0]
		n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		tc.await(n.submit("incr", "k"))
		r := (&txnScene{tags: strings.NewReplacer()}).run(n, "incr k; sleep 300ms")
		time.AfterFunc(250*time.Millisecond, func() { n.reconnect(list[2]) })
		tc.await(r)
		tc.asking.Wait()
		if again := n.node.Metrics.TransactionConflicts.Load(); again != 0 || r.Err != nil || string(r.Out) != "2," {
			t.Errorf("%q, %v after %d conflicts", r.Out, r.Err, again)
		}
	})
}

// A node that is about to stop runs no operation that depends on the value. The node that has
// forwarded it sends it to the next replica, before it hears that the node is gone.
func TestStoppingNodeRunsNoDependentOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newLeaderlessCluster(t, 3, 3)
		list := tc.preferenceList("k")
		tc.await(list[1].submit("incr", "k"))
		if err := list[0].StopLeading(t.Context()); err != nil {
			t.Fatal(err)
		}
		a := list[1].submit("incr", "k")
		tc.await(a)
		tc.asking.Wait()
		if _, leads := list[1].node.Owner.Lead(tc.ring.PartitionOf(ring.TokenOf(0, []byte("k")))); !leads || string(a.Out) != "2" {
			t.Errorf("the next replica has the lead: %v; it answers %q, %v", leads, a.Out, a.Err)
		}
	})
}

// A node that stops being a replica and becomes one again does not have the lead. Other nodes may
// have taken it without asking this one.
func TestLeadEndsWhenNodeStopsReplicating(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newTransferTest(t, 0)
		tc := j.testCluster
		j.adoptRing(j.rings[1], j.all()...)
		tc.await(j.from.submit("incr", j.key))
		leads := func() bool { _, held := j.from.node.Owner.Lead(j.partition); return held }
		if !leads() {
			t.Fatal("the node does not have the lead")
		}
		j.adoptRing(j.rings[2], j.from)
		if leads() {
			t.Error("the node has the lead of a partition that it does not replicate")
		}
		tc.asking.Wait()
	})
}

// While a partition moves, and nodes disagree about the ring and about which nodes answer promptly,
// all INCR replies differ. All nodes have the same clock here, so they often ask for a lead with
// the same timestamp.
func TestIncrRepliesAreUniqueDuringTransfer(t *testing.T) {
	need.Long(t)
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			v := &randomTransfer{t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 1)), heldLinks: make(map[[2]ring.NodeID]bool)}
			v.transferTest = newTransferTest(t, int(seed%3))
			v.runIncrements()
			for _, n := range v.all() {
				n.stop()
				n.node.Options.Replica.Close()
			}
		})
	}
}

func (v *randomTransfer) runIncrements() {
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
	v.await(all...)
	v.asking.Wait()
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

// A transaction has a grant and waits for its term when the lead is asked for. It gets that term, because a new lead
// cannot come while the grant is held.
func TestTransactionDoesNotWaitForItsOwnGrant(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		w := s.awaitingTerm(func() *clientRequest { return s.run(s.a, "alone A2; incr A2") }, "1,")
		s.flowFor(50 * time.Millisecond)
		second := s.run(s.a, "alone A1; incr A1") // finds the lead here
		s.flowFor(50 * time.Millisecond)
		partition := s.ring.PartitionOf(ring.TokenOf(0, []byte(s.tags.Replace("A1"))))
		isGiven := func() bool {
			answers, _, err := s.a.GiveLead(s.b.id, &owner.Request{Epoch: s.ring.Epoch, Partitions: []ring.Partition{partition}})
			return err == nil && answers[0] != owner.Later
		}
		began := time.Now()
		if isGiven() {
			t.Fatal("no grant is held")
		}
		for w.end(); !isGiven(); s.flowFor(5 * time.Millisecond) {
			if time.Since(began) > owner.Patience/4 {
				t.Error("the lead is not given up")
				break
			}
		}
		s.expect(w.request, w.reply)
		s.expect(second, "1,")
	})
}

// A write gets as much time for handovers at the node of its client as it does by way of another node.
func TestLocalWriteOutlastsHandovers(t *testing.T) {
	for wait, want := range map[time.Duration]error{2 * time.Second: nil, longWait: op.ErrChanging} {
		inLeadScene(t, func(s *leadScene) {
			sets, resume := s.queueSets(0, strconv.Itoa)
			time.Sleep(wait)
			resume()
			if s.await(sets...); !errors.Is(sets[0].Err, want) {
				t.Errorf("after %v: %v, want %v", wait, sets[0].Err, want)
			}
		})
	}
}
