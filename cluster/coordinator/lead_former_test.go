package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
)

// shrinking is a partition that gets one replica fewer. The one that leaves has the lead.
type shrinking struct {
	*testCluster
	key             string
	former, staying *testNode
	last            *ring.Ring // no node has it yet
}

// whileShrinking checks that the two increments of act follow a first one.
func whileShrinking(t *testing.T, act func(s *shrinking) (second, third *clientRequest)) {
	for _, replicas := range []int{3, 2} {
		synctest.Test(t, func(t *testing.T) {
			s := newShrinking(t, replicas)
			first := s.incr(s.former)
			s.await(first)
			second, third := act(s)
			s.adopt(s.last)
			s.await(second, third)
			s.asking.Wait()
			if got := []string{string(first.Out), string(second.Out), string(third.Out)}; !slices.Equal(got, []string{"1", "2", "3"}) {
				t.Errorf("%d replicas: replies %q, errors %v, %v, %v", replicas, got, first.Err, second.Err, third.Err)
			}
		})
	}
}

func newShrinking(t *testing.T, replicas int) *shrinking {
	must := func(r *ring.Ring, err error) *ring.Ring {
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	s := &shrinking{testCluster: newLeaderlessCluster(t, replicas, replicas)}
	planned, _, err := ring.Replan(s.ring, ring.Replication{N: replicas - 1})
	must(planned, err)
	var removal ring.Transfer
	for removal.From != s.preferenceList(s.key)[0].id {
		s.key += "k"
		removal, _ = planned.TransferOf(planned.PartitionOf(ring.TokenOf(0, []byte(s.key))))
	}
	parts := []ring.Partition{removal.Partition}
	leaving := must(ringtest.Begin(planned, removal.From, parts))
	s.adopt(leaving)
	s.last = must(ringtest.Finish(leaving, removal.From, parts))
	s.former, s.staying = s.nodes[removal.From], s.nodes[s.last.Replicas(parts[0])[0]]
	return s
}

func (s *shrinking) adopt(r *ring.Ring) {
	for _, n := range s.nodes {
		if n.node.View().Ring != r {
			n.SetRing(r, r != s.last)
		}
	}
}

// incr uses sloppy mode, in which the lead alone decides which node has seen everything.
func (s *shrinking) incr(n *testNode) *clientRequest {
	return n.submitAt(op.Levels{Mode: op.Sloppy}, "incr", s.key)
}

// The former replica does not know the last ring yet.
func TestLeadIsTakenFromFormerReplica(t *testing.T) {
	whileShrinking(t, func(s *shrinking) (second, third *clientRequest) {
		s.staying.SetRing(s.last, false)
		second = s.incr(s.staying)
		s.await(second)
		third = s.incr(s.former)
		time.Sleep(50 * time.Millisecond)
		s.deliverAll()
		return second, third
	})
}

// The former replica has the last ring, and its messages are late.
func TestFormerReplicaPassesUnfinishedWritesOn(t *testing.T) {
	whileShrinking(t, func(s *shrinking) (second, third *clientRequest) {
		second = s.incr(s.former)
		s.adopt(s.last)
		for {
			late, ok := s.take(s.former, nil, 0)
			if !ok {
				break
			}
			defer s.handle(late)
		}
		third = s.incr(s.staying)
		s.await(third)
		return second, third
	})
}

// The first replica is down, and the second has the lead. Its successor is the first to know that the two have switched.
func TestPlainWriteOfASuccessorTakesTheLeadFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, sloppy := newTransferTest(t, 1), op.Levels{Mode: op.Sloppy}
		j.adoptRing(j.rings[1], j.all()...)
		j.takeDown(j.staying[0])
		j.finish(j.from.submitAt(sloppy, "incr", j.key))
		j.adoptRing(j.rings[2], j.to)
		set := j.to.submitAt(sloppy, "set", j.key, "10")
		j.finish(set)
		j.asking.Wait()
		var g owner.Grant
		if need := j.to.node.Owner.Admit(&g, j.partition, owner.Intent{Depends: true}); set.Err != nil || need == owner.GetLead {
			t.Errorf("the write ends with %v, and its node needs %v", set.Err, need)
		}
		j.to.node.Owner.Release(&g)
	})
}
