package member

import (
	"errors"
	"testing"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// Of the incarnations that claim a place, the latest has it once the one before it is dead. The
// other nodes remember that.
func TestTheFenceAdmitsTheLatestIncarnation(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	r := withAnother(t, n)
	if err := n.adopt(r); err != nil {
		t.Fatal(err)
	}
	id := n.ID.Node + 1
	for i, c := range []struct {
		before func()
		life   rpc.Life
		want   error
	}{
		{nil, rpc.Life{Incarnation: 1, Since: 10}, nil}, // the first is not known
		{nil, rpc.Life{Incarnation: 1, Since: 10}, nil},
		{nil, rpc.Life{Incarnation: 2, Since: 5}, rpc.ErrDisplaced},
		{nil, rpc.Life{Incarnation: 3, Since: 20}, rpc.ErrHeld}, // this node is new itself
		{func() {
			n.o.Began = n.o.Began.Add(-time.Hour)
			n.Reach.Observe(id, gossip.Connected)
		}, rpc.Life{Incarnation: 3, Since: 20}, rpc.ErrHeld},
		{func() { n.Reach.Observe(id, gossip.Disconnected) }, rpc.Life{Incarnation: 3, Since: 20}, rpc.ErrHeld}, // suspect
		{func() { n.Reach.Observe(id, gossip.GossipDead) }, rpc.Life{Incarnation: 1, Since: 10}, nil},
		{nil, rpc.Life{Incarnation: 3, Since: 20}, nil},
		{nil, rpc.Life{Incarnation: 1, Since: 10}, rpc.ErrDisplaced},
		{func() { n.Reach.Observe(id, gossip.GossipAlive) }, rpc.Life{Incarnation: 4, Since: 30}, rpc.ErrHeld},
		{func() { n.fence.promised = map[ring.NodeID]bool{id: true} }, rpc.Life{Incarnation: 4, Since: 30}, nil},
		{nil, rpc.Life{Incarnation: 5, Since: 40}, rpc.ErrHeld},                                // a promise is kept once
		{func() { clear(n.fence.met) }, rpc.Life{Incarnation: 1, Since: 10}, rpc.ErrDisplaced}, // as after a restart
		{nil, rpc.Life{Incarnation: 4, Since: 30}, nil},
	} {
		if c.before != nil {
			c.before()
		}
		if err := n.admit(id, c.life, 1); !errors.Is(err, c.want) {
			t.Errorf("%d: %+v: %v, want %v", i, c.life, err, c.want)
		}
	}
	stranger := rpc.Life{Incarnation: 1, Since: 1}
	if err := n.admit(99, stranger, r.Epoch); !errors.Is(err, rpc.ErrNoPart) {
		t.Errorf("who is not in the ring has no part: %v", err)
	}
	if err := n.admit(99, stranger, r.Epoch+1); err != nil {
		t.Errorf("who comes of a newer ring may be in that: %v", err)
	}
}

// A member that was away while a place was taken learns from the ring which incarnation has it.
func TestTheRingFencesAnOldIncarnation(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	r := withAnother(t, n)
	if err := n.adopt(r); err != nil {
		t.Fatal(err)
	}
	id := n.ID.Node + 1
	old := rpc.Life{Incarnation: r.Member(id).Incarnation, Since: 10}
	if err := n.admit(id, old, r.Epoch); err != nil {
		t.Fatal(err)
	}
	next, err := ring.Incarnate(r, id, 77, *r.Member(id))
	if err != nil {
		t.Fatal(err)
	}
	if err := n.adopt(next); err != nil {
		t.Fatal(err)
	}
	if err := n.admit(id, old, next.Epoch); !errors.Is(err, rpc.ErrDisplaced) {
		t.Errorf("the old life: %v", err)
	}
	if err := n.admit(id, rpc.Life{Incarnation: 77, Since: 20}, next.Epoch); err != nil {
		t.Errorf("the new one: %v", err)
	}
}

// A node gives up only when one member refuses it all the time. A member that was away meanwhile
// does not know yet which nodes live.
func TestARefusalHasToLast(t *testing.T) {
	now := time.Now()
	var h holding
	for i, c := range []struct {
		after time.Duration
		want  bool
	}{
		{0, false}, {time.Second, false}, {2 * time.Second, false}, {heldFor, false}, {4 * time.Second, false}, {4 * time.Second, false},
		{4 * time.Second, false}, {4 * time.Second, false}, {4 * time.Second, true}, {time.Second, true}, {heldAnew + 1, false},
	} {
		now = now.Add(c.after)
		if got := h.lasts(now); got != c.want {
			t.Errorf("answer %d, %v after the one before: %v, want %v", i, c.after, got, c.want)
		}
	}
}

func TestANodeGivesUpAPlaceThatStaysHeld(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	if n.admission.refused(2, rpc.ErrHeld); n.Rejected() {
		t.Fatal("it gives up at the first refusal")
	}
	h := n.admission.held[2]
	n.admission.held[2] = holding{h.since.Add(-heldFor), time.Now()}
	if n.admission.refused(2, rpc.ErrHeld); !n.Rejected() || !errors.Is(<-n.Refused(), ErrPlaceTaken) {
		t.Error("it goes on")
	}
}
