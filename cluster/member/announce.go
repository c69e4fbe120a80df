package member

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
)

// announcer has the ring know the node's incarnation and addresses. Without its incarnation in the
// ring the node has no vote once it has lost its disk. The announcer also has gossip forget nodes
// that are no members any more.
type announcer struct {
	*shared
	change func(context.Context, func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error)
}

// announceEvery is the least time between looks at the ring. The time is random up to twice as
// much, so that nodes which start together do not propose together.
const announceEvery = 3 * time.Second

// run returns when the node ends.
func (a *announcer) run(peers *gossip.Members) {
	said := ""
	for {
		err := a.announce()
		if err != nil && a.work.Err() == nil && err.Error() != said {
			said = err.Error()
			a.log.Info().Err(err).Msg("the ring does not know yet where the node is now")
		}
		a.forgetGone(peers)
		select {
		case <-a.work.Done():
			return
		case <-time.After(announceEvery + rand.N(announceEvery)):
		}
	}
}

// announce changes the ring if it does not have what the node says of itself.
func (a *announcer) announce() error {
	self := memberOf(a.meta())
	r := a.ring.Load()
	if r == nil || knows(r, self) {
		return nil
	}
	_, err := a.change(a.work.Context(), func(r *ring.Ring) (*ring.Ring, error) { return ring.Incarnate(r, self.ID, self.Incarnation, self) })
	if e, ok := errors.AsType[*consensus.NoMajority](err); ok && e.Chosen {
		return nil
	}
	return err
}

// knows reports whether the ring has what a member says of itself.
func knows(r *ring.Ring, self ring.Member) bool {
	m := r.Member(self.ID)
	if m == nil {
		return true
	}
	sameAddresses := m.RPC == self.RPC && m.Gossip == self.Gossip && m.Client == self.Client
	samePlace := m.DC == self.DC && m.Rack == self.Rack
	return m.Incarnation == self.Incarnation && sameAddresses && samePlace
}

// forgetGone has gossip stop asking for members that are gone.
func (a *announcer) forgetGone(peers *gossip.Members) {
	r := a.ring.Load()
	if r == nil {
		return
	}
	for _, m := range peers.Members() {
		known := r.Member(m.NodeID)
		_, gone := r.GoneAs(m.NodeID)
		removed := known != nil && known.State == ring.Removed
		if !m.Alive && (gone || removed) {
			peers.Forget(m.NodeID)
		}
	}
}

// memberOf returns a node as a member of a ring.
func memberOf(m gossip.Meta) ring.Member {
	return ring.Member{
		ID: m.NodeID, Incarnation: m.Incarnation, Name: m.Name, DC: m.DC, Rack: m.Rack,
		Weight: m.Weight, RPC: m.RPC, Gossip: m.Gossip, Client: m.Client,
	}
}
