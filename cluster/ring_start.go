package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"kvstore/cluster/datadir"
	"kvstore/cluster/membership"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// transportOptions has the identity of this node, and which nodes may connect.
func (m *ringMember) transportOptions() rpc.Options {
	return rpc.Options{
		Self: m.id.Node, Life: rpc.Life{Incarnation: m.id.Incarnation, Since: uint64(m.id.Since)},
		Barred: m.admission.barred, Displaced: m.admission.refused, ClusterID: m.ring.cluster, Epoch: m.ring.epoch,
		Listen: m.o.RPC, Secrets: m.secrets, TLS: m.o.TLS, Logger: m.log,
	}
}

// admit says why an incarnation of another node may not connect, nil if it may.
func (m *ringMember) admit(id ring.NodeID, l rpc.Life, epoch ring.Epoch) error {
	if err := m.admission.admit(id, l, epoch); err != nil {
		return err
	}
	// Gossip may have spoken of this incarnation before the fence let it in.
	if now, found := m.fence.kept(id, l.Incarnation); found {
		m.followAddress(now)
	}
	return nil
}

// setTransport sets what carries messages.
func (m *ringMember) setTransport(t Transport) {
	m.rpc = t
	if m.rpcAddr = m.o.AnnounceRPC; portIsZero(m.rpcAddr) {
		m.rpcAddr = t.Addr().String()
	}
}

// connected notes that another node has admitted this one.
func (m *ringMember) connected(id ring.NodeID) { m.admission.admitted(id) }

// disconnected notes that a connection is lost.
func (m *ringMember) disconnected(id ring.NodeID) { m.rollback.lost(id) }

// startGossip founds a cluster of this node, if the node has no ring and none to join. Then it
// looks for other nodes at the addresses of cluster.join, and at those that the ring has.
func (m *ringMember) startGossip() (err error) {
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
		m.rpc.SetPeers(m.addresses.peers(r))
	}
	m.gossip, err = membership.Start(membership.Options{
		Self: m.meta(), Label: m.o.ClusterName, Secret: m.secrets()[0], Key: m.key, Barred: m.admission.bars, Bind: m.o.Gossip, Advertise: m.o.AnnounceGossip,
		Transport: m.o.GossipTransport, Stretch: m.o.GossipStretch, Seeds: seeds, Lookup: m.o.Lookup, Complete: m.ring.seesAll, Events: m, Refuse: m.admission.refuseGossip,
		Logger: m.log,
	})
	return err
}

// secrets returns Options.Secrets or the key in their place. There is at least one, maybe empty.
func (m *ringMember) secrets() [][]byte {
	if m.key != nil {
		return m.key.Secrets()
	}
	if m.o.Secrets == nil {
		return [][]byte{nil}
	}
	return m.o.Secrets()
}

// start keeps the ring up to date.
func (m *ringMember) start() {
	announcer := &announcer{ring: m.ring, meta: m.meta, change: m.register.change, work: m.work, log: m.log}
	m.work.Go(func() { m.fetcher.run(m.gossip) })
	m.work.Go(func() { announcer.run(m.gossip) })
	m.work.Go(m.freeze.run)
}

// join has the node join a ring, if it has none.
func (m *ringMember) join() {
	if m.ring.Load() == nil {
		m.work.Go(func() { m.joiner.run(m.gossip) })
	}
}

// leave ends the changes of the ring that this node proposes, and tells the others by gossip that
// it leaves.
func (m *ringMember) leave(ctx context.Context) {
	m.close()
	if m.gossip != nil {
		if err := m.gossip.Leave(share(ctx, leaveWithin)); err != nil {
			m.log.Warn().Err(err).Msg("not all nodes were told that this one leaves; they will find out")
		}
	}
}

// close ends the changes of the ring that this node proposes.
func (m *ringMember) close() {
	if m.register != nil {
		m.register.close()
	}
}

// closeGossip comes after all goroutines that use gossip have returned.
func (m *ringMember) closeGossip() error {
	if m.gossip == nil {
		return nil
	}
	return m.gossip.Close()
}

// last returns the identity that the next process finds.
func (m *ringMember) last() datadir.Identity {
	id := *m.id
	id.Unproven = m.rollback.unproven()
	return m.ending.last(id)
}

// merge takes gossip addresses from another node's list.
func (m *ringMember) merge(gossip []string) error {
	if _, err := m.gossip.Join(gossip); err != nil {
		return fmt.Errorf("merge nodes: %w", err)
	}
	return nil
}
