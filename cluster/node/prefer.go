package node

import (
	"context"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
)

// preferAgain is the time before each attempt to store Options.PreferPrimary in the ring.
const preferAgain = time.Second

// preference stores Options.PreferPrimary in the ring. Only the option of the first voter counts, so nodes that
// disagree during a rolling restart do not undo each other's changes.
type preference struct {
	self    ring.NodeID
	wanted  bool
	ring    func() *ring.Ring
	change  func(context.Context, func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error)
	work    *work.Group
	adopted chan struct{} // holds a token when the node has a new ring
}

func (n *Node) openPreference() {
	n.prefer = &preference{self: n.id.Node, wanted: n.o.PreferPrimary, ring: n.ring.Load, change: n.Members.Change,
		work: n.work, adopted: make(chan struct{}, 1)}
}

// isDue reports whether this node has to change a ring, which may be nil.
func (p *preference) isDue(r *ring.Ring) bool {
	if r == nil || r.OnePrimary == p.wanted {
		return false
	}
	voters := r.Voters()
	return len(voters) > 0 && voters[0] == p.self
}

// wake says that the node has a new ring.
func (p *preference) wake() {
	select {
	case p.adopted <- struct{}{}:
	default:
	}
}

// run returns when the node ends.
func (p *preference) run() {
	for {
		adopted, due := p.adopted, (<-chan time.Time)(nil)
		if p.isDue(p.ring()) {
			adopted, due = nil, time.After(preferAgain)
		}
		select {
		case <-p.work.Done():
			return
		case <-adopted:
		case <-due:
			p.store()
		}
	}
}

// store changes the ring. After a failure the change is still due.
func (p *preference) store() {
	_, _ = p.change(p.work.Context(), func(r *ring.Ring) (*ring.Ring, error) {
		if !p.isDue(r) {
			return r, nil
		}
		return ring.SetOnePrimary(r, p.wanted)
	})
}
