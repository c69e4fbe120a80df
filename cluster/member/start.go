package member

import (
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// TransportOptions has the identity of this node, and which nodes may connect.
func (m *Member) TransportOptions() rpc.Options {
	return rpc.Options{
		Self: m.id.Node, Life: rpc.Life{Incarnation: m.id.Incarnation, Since: uint64(m.id.Since)},
		Barred: m.admission.barred, Displaced: m.admission.refused, ClusterID: m.ring.cluster, Epoch: m.ring.Epoch,
		Admit: m.admit, Sought: m.founder.noteCall, Secrets: m.o.Secrets, Logger: m.log,
	}
}

// admit says why an incarnation of another node may not connect, nil if it may.
func (m *Member) admit(id ring.NodeID, l rpc.Life, epoch ring.Epoch) error {
	if err := m.admission.admit(id, l, epoch); err != nil {
		return err
	}
	// Gossip may have spoken of this incarnation before the fence let it in.
	if now, found := m.fence.kept(id, l.Incarnation); found {
		m.followAddress(now)
	}
	return nil
}

// SetTransport sets the connections, and the address at which other nodes reach them.
func (m *Member) SetTransport(t Transport, addr string) { m.rpc, m.o.Self.RPC = t, addr }

// Connected notes that another node has admitted this one.
func (m *Member) Connected(id ring.NodeID) { m.admission.admitted(id) }

// Disconnected notes that a connection is lost.
func (m *Member) Disconnected(id ring.NodeID) { m.rollback.lost(id) }

// StartGossip founds a cluster of this node, if the node has no ring and none to join. Then it
// looks for other nodes at the addresses of cluster.join, and at those that the ring has.
func (m *Member) StartGossip() (err error) {
	if m.ring.Load() == nil && len(m.o.Join) == 0 && !m.ring.lost {
		if err := m.founder.alone(); err != nil {
			return err
		}
	}
	seeds := slices.Clone(m.o.Join)
	if r := cmp.Or(m.ring.Load(), m.ring.former); r != nil {
		for i := range r.Members {
			if other := &r.Members[i]; other.ID != m.id.Node && !slices.Contains(seeds, other.Gossip) {
				seeds = append(seeds, other.Gossip)
			}
		}
	}
	if r := m.ring.Load(); r != nil {
		m.rpc.SetPeers(m.addresses.peers(r, m.self))
	}
	g := m.o.Gossip
	g.Self, g.Label, g.Advertise, g.Seeds, g.Complete = m.meta(), m.o.Ring.ClusterName, m.o.Self.Gossip, seeds, m.ring.seesAll
	g.Secret, g.Key, g.Barred, g.Refuse = m.o.Secrets()[0], m.o.Key, m.admission.bars, m.admission.refuseGossip
	g.Events, g.Logger, g.Missing = gossipEvents{m}, m.log, m.ring.unseen
	m.gossip, err = gossip.Start(g)
	return err
}

// Start keeps the ring up to date.
func (m *Member) Start() {
	announcer := &announcer{shared: m.shared, change: m.register.change}
	m.work.Go(func() { m.fetcher.run(m.gossip) })
	m.work.Go(func() { m.fetcher.announce(m.gossip) })
	m.work.Go(func() { announcer.run(m.gossip) })
	m.work.Go(m.freeze.run)
}

// Join has the node join a ring, if it has none.
func (m *Member) Join() {
	if m.ring.Load() == nil {
		m.work.Go(func() { m.joiner.run(m.gossip) })
	}
}

// Leave ends the changes of the ring that this node proposes, and tells the others by gossip that
// it leaves.
func (m *Member) Leave(within time.Duration) {
	m.register.proposer.Close()
	if m.gossip != nil {
		if err := m.gossip.Leave(within); err != nil {
			m.log.Warn().Err(err).Msg("not all nodes were told that this one leaves; they will find out")
		}
	}
}

// Last returns the identity that the next process finds.
func (m *Member) Last() datadir.Identity {
	id := *m.id
	id.Unproven = m.rollback.unproven()
	return m.ending.last(id)
}
