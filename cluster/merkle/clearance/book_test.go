package clearance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
)

const members = 12

// node is a member with its book.
type node struct {
	*Book
	down, keeps bool
	drained     int
	newer       ring.Epoch // the last argument of NewerRing
}

// world looks at partition 0.
type world struct {
	t     *testing.T
	ring  *ring.Ring
	nodes map[ring.NodeID]*node
	first *node       // its first replica
	far   ring.NodeID // a member that is no neighbour
	calls int
}

func newWorld(t *testing.T, count int) *world {
	w := &world{t: t, nodes: map[ring.NodeID]*node{}}
	var all []ring.Member
	for id := range ring.NodeID(count) {
		all = append(all, ring.Member{ID: id + 1, Name: fmt.Sprint("n", id+1), Weight: 1, DC: "dc", Rack: "rack"})
	}
	var err error
	if w.ring, _, err = ring.Build(nil, all, ring.Options{ClusterID: 1, Partitions: 16, N: 3}); err != nil {
		t.Fatal(err)
	}
	for _, m := range all {
		if w.start(m.ID); !slices.Contains(w.ring.Neighbours(0), m.ID) {
			w.far = m.ID
		}
	}
	w.first = w.nodes[w.ring.Replicas(0)[0]]
	return w
}

// start starts a process, which is connected to all members that are not down.
func (w *world) start(id ring.NodeID) *node {
	n := &node{}
	n.Book = New(Options{
		Self: id, Work: work.NewGroup(func() {}),
		Connected: func(id ring.NodeID) bool { return !w.nodes[id].down },
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			if w.calls++; w.nodes[to].down {
				return nil, errors.New("down")
			}
			return w.nodes[to].Serve(ctx, id, body)
		},
		NewerRing: func(_ ring.NodeID, epoch ring.Epoch) { n.newer = epoch },
		Drain:     func(context.Context) error { n.drained++; return nil },
		Keeps:     func(ring.Partition) bool { return n.keeps },
	})
	w.nodes[id] = n
	n.Follow(w.ring)
	for _, m := range w.ring.Members {
		if other := w.nodes[m.ID]; m.ID != id && (other == nil || !other.down) {
			n.PeerUp(m.ID)
		}
	}
	return n
}

func (w *world) kill(id ring.NodeID) {
	w.nodes[id].down = true
	for _, n := range w.nodes {
		n.PeerDown(id)
	}
}

// change makes the next ring, which all members adopt but those in missed.
func (w *world) change(f func(*ring.Ring) (*ring.Ring, error), missed ...*node) {
	w.t.Helper()
	var err error
	if w.ring, err = f(w.ring); err != nil {
		w.t.Fatal(err)
	}
	for _, n := range w.nodes {
		if !n.down && !slices.Contains(missed, n) {
			n.Follow(w.ring)
		}
	}
}

// expect checks whether the first replica asks a member before it collects.
func (w *world) expect(when string, id ring.NodeID, asked bool) {
	w.t.Helper()
	if got := slices.Contains(w.first.Holders(w.first.ring, 0), id); got != asked {
		w.t.Errorf("%s, node %v is asked: %v", when, id, got)
	}
}

func TestOnlyNeighboursAreLeftAfterASurvey(t *testing.T) {
	w := newWorld(t, members)
	w.expect("at the start", w.far, true)
	if !w.first.survey() || w.nodes[w.far].drained == 0 {
		t.Error("members are doubtful, or have not waited for their writes")
	}
	if got := w.first.Holders(w.ring, 0); !slices.Equal(got, w.ring.Neighbours(0)) {
		t.Errorf("%v are asked, and the neighbours are %v", got, w.ring.Neighbours(0))
	}
	w.kill(w.far)
	w.calls = 0
	w.change(ring.Renew)
	if w.first.survey(); w.calls > 0 {
		t.Errorf("%d calls after a ring with the same neighbours", w.calls)
	}
	w.expect("by the next ring", w.far, false)
}

func TestASmallClusterSendsNothing(t *testing.T) {
	if w := newWorld(t, 5); !w.first.survey() || w.calls > 0 {
		t.Errorf("%d calls", w.calls)
	}
}

func TestAMemberThatMayKeepWritesIsNotCleared(t *testing.T) {
	for name, set := range map[string]func(n *node, yes bool){
		"with hints":       func(n *node, yes bool) { n.keeps = yes },
		"while it is down": func(n *node, yes bool) { n.down = yes },
	} {
		w := newWorld(t, members)
		for _, yes := range []bool{true, false} {
			set(w.nodes[w.far], yes)
			w.first.survey()
			w.expect(fmt.Sprint(name, ": ", yes), w.far, yes)
		}
	}
}

// A member with an older ring may be a fallback by it.
func TestAMemberIsClearedOnlyByTheSameRing(t *testing.T) {
	w := newWorld(t, members)
	w.change(ring.Renew, w.nodes[w.far])
	w.first.survey()
	w.expect("with an older ring", w.far, true)
}

func TestAFormerFallbackIsAskedUntilItIsCleared(t *testing.T) {
	w := newWorld(t, members)
	w.first.survey()
	former := w.ring.Fallbacks(0, nil)[0]
	moveTo := func(rack string) func(*ring.Ring) (*ring.Ring, error) {
		return func(r *ring.Ring) (*ring.Ring, error) {
			m := *r.Member(w.far)
			m.Rack = rack
			return ring.Incarnate(r, m.ID, m.Incarnation, m)
		}
	}
	w.change(moveTo("a rack without a replica"))
	if !slices.Contains(w.ring.Neighbours(0), w.far) {
		t.Fatal("the node has not become a fallback")
	}
	w.expect("as a fallback", w.far, true)
	w.nodes[w.far].keeps = true
	w.change(moveTo("rack"))
	w.first.survey()
	w.expect("with what it took as a fallback", w.far, true)
	w.nodes[w.far].keeps = false
	w.first.survey()
	w.expect("after its handoff", w.far, false)
	w.expect("in the end", former, true)
}

// A skipped ring and a restart end the clearances. Other replicas still have those of a dead member.
func TestOtherReplicasVouchForADeadMember(t *testing.T) {
	w := newWorld(t, members)
	second := w.nodes[w.ring.Replicas(0)[1]]
	w.first.survey()
	w.kill(w.far)
	w.change(ring.Renew, w.first)
	w.change(ring.Renew)
	w.first.survey()
	w.expect("after a skipped ring, without a witness", w.far, true)

	w.nodes[w.far].down = false
	w.nodes[w.far].Follow(w.ring)
	second.survey()
	w.kill(w.far)
	w.first = w.start(w.first.o.Self)
	w.expect("after a restart", w.far, true)
	w.first.survey()
	w.expect("with a witness", w.far, false)
}

// The others may have changed the ring while this node was cut off.
func TestClearancesNeedAMajorityWithoutANewerRing(t *testing.T) {
	w := newWorld(t, members)
	w.first.survey()
	cut := slices.DeleteFunc(w.ring.Voters(), func(id ring.NodeID) bool { return id == w.first.o.Self })[:members/2]
	for _, id := range cut {
		w.first.PeerDown(id)
	}
	w.expect("without a majority", w.far, true)
	w.change(ring.Renew, w.first)
	for _, id := range cut {
		w.first.PeerUp(id)
	}
	w.first.survey()
	if w.expect("with an old ring", w.far, true); w.first.newer == 0 {
		t.Error("the ring is not fetched")
	}
	w.first.Follow(w.ring)
	w.first.survey()
	w.expect("with the new ring", w.far, false)
}

func TestMalformedRequestsAreRefused(t *testing.T) {
	w := newWorld(t, members)
	for _, size := range []int{0, 15, 17} {
		if _, err := w.first.Serve(t.Context(), 1, make([]byte, size)); !errors.Is(err, errMalformed) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}
