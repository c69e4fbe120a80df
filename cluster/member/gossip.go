package member

import (
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/ring"
)

// gossipEvents keeps the events of gossip out of the methods of Member.
type gossipEvents struct{ *Member }

// Alive implements gossip.Events.
func (m gossipEvents) Alive(other gossip.Meta) {
	m.addresses.setReturned(other.NodeID, false)
	m.o.Reach.Observe(other.NodeID, gossip.GossipAlive)
	m.followAddress(other)
	m.rpc.Kick(other.NodeID)
	m.o.Reach.Update(other.NodeID)
	m.fetcher.hear(other)
}

// Moved implements gossip.Events. A member that was killed and started again at other addresses
// is used there at once. If it has another incarnation it may be a copy, and its address is
// followed when the fence lets it in.
func (m gossipEvents) Moved(other gossip.Meta) {
	if m.fence.refuses(other) {
		m.log.Warn().Str("node", other.Name).Str("addr", other.Gossip).Msg("another node has the id of a member that is alive: its data directory is a copy")
		return
	}
	if incarnation, known := m.register.incarnation(other.NodeID); known && incarnation != other.Incarnation {
		m.fence.keep(other)
		return
	}
	m.addresses.setReturned(other.NodeID, true)
	m.followAddress(other)
	m.rpc.Kick(other.NodeID)
}

// Dead implements gossip.Events.
func (m gossipEvents) Dead(id ring.NodeID) {
	if m.addresses.setReturned(id, false) && m.rpc.Connected(id) {
		return // it is dead only at its old addresses
	}
	if end := m.addresses.endIsolation.Load(); end != nil {
		(*end)()
	}
	m.o.Reach.Observe(id, gossip.GossipDead)
	m.o.Reach.Away(id, time.Now())
	m.log.Warn().Str("node", m.ring.Name(id)).Msg("gossip takes the node for dead")
}

// Updated implements gossip.Events.
func (m gossipEvents) Updated(other gossip.Meta) {
	m.followAddress(other)
	m.fetcher.hear(other)
}

// isPeer reports whether gossip speaks of another node of the cluster of r, which may be nil.
func (m *shared) isPeer(other gossip.Meta, r *ring.Ring) bool {
	return r != nil && other.NodeID != m.self && other.ClusterID == r.ClusterID
}

// followAddress connects to a member that was started again at other addresses.
func (m *Member) followAddress(other gossip.Meta) {
	r := m.ring.Load()
	if !m.isPeer(other, r) || m.fence.refuses(other) || !m.addresses.note(r, other) {
		return
	}
	m.log.Info().Str("node", other.Name).Str("rpc", other.RPC).Str("client", other.Client).Msg("a member has other addresses than it joined with")
	if peers := m.addresses.peers(r, m.self); peers != nil { // an empty set could overtake the end of Isolate
		m.rpc.SetPeers(peers)
	}
}
