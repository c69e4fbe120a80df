package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"kvstore/cluster/antientropy"
	"kvstore/cluster/coordinator"
	"kvstore/cluster/handoff"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/transfer"
)

// adopt makes r, which has been chosen, the node's ring if it is newer than the one that the node
// has. If the node is not in r, the process ends.
//
// The order matters. The node stores its promises as a voter and then the ring, before anything
// goes by the ring. Requests go by it before the other members are told.
func (m *ringMember) adopt(r *ring.Ring) error {
	return m.ring.hold(func() error {
		before := m.ring.Load()
		if before != nil && (before.ClusterID != r.ClusterID || !r.NewerThan(before)) {
			m.freeze.thaw(before)
			return nil
		}
		switch self := r.Member(m.id.Node); {
		case before == nil && (self == nil || r.ClusterName != m.o.ClusterName):
			return fmt.Errorf("a ring of cluster %q, which this node has not joined", r.ClusterName)
		case self == nil || self.State == ring.Removed:
			m.admission.excluded("", r.Refusal(m.id.Node, m.o.Name).Error())
			return nil
		}
		if err := m.save(before, r); err != nil {
			return err
		}
		if err := m.data.follow(before, r); err != nil {
			return err
		}
		m.fence.follow(before, r)
		m.warnReplication(before, r)
		m.rpc.SetPeers(m.addresses.peers(r))
		m.freeze.changed()
		m.freeze.thaw(r)
		for i := range r.Members {
			m.reach.Update(r.Members[i].ID)
		}
		if before == nil {
			close(m.ring.joined)
		}
		m.log.Info().Uint64("epoch", uint64(r.Epoch)).Int("members", len(r.Members)).Msg("the ring has changed")
		m.fetcher.notify()
		m.planned.follow(r)
		m.data.move()
		return nil
	})
}

// save stores a ring that is about to be adopted.
func (m *ringMember) save(before, r *ring.Ring) error {
	if before == nil {
		if err := m.founder.allows(r); err != nil {
			return err
		}
		if m.key != nil {
			if err := m.key.Enter(); err != nil {
				return err
			}
		}
	}
	if err := m.register.adopting(r); err != nil {
		return err
	}
	if err := m.data.appoint(before, r, m.id.Node); err != nil {
		return err
	}
	if err := m.dir.SaveRing(r); err != nil {
		return err
	}
	if before == nil {
		if err := m.dir.NoteMember(); err != nil {
			return err
		}
		m.dir.ForgetPromise()
	}
	return nil
}

// resume makes the ring that the directory has the node's ring.
func (m *ringMember) resume(known *ring.Ring) error {
	if known == nil {
		return nil
	}
	if err := m.data.resume(known); err != nil {
		return err
	}
	m.warnReplication(nil, known)
	m.planned.load(known)
	if err := m.dir.NoteMember(); err != nil {
		return err
	}
	close(m.ring.joined)
	return nil
}

// resumeFreeze keeps a promise that the process before this one has made. It comes after the node
// knows whether it holds data.
func (m *ringMember) resumeFreeze(known *ring.Ring) error { return m.freeze.resume(known) }

// warnReplication warns when the ring has another number of replicas than the node is configured
// for, once for each number that the ring has had.
func (m *ringMember) warnReplication(before, r *ring.Ring) {
	if before != nil && before.N == r.N && slices.Equal(before.PerDC, r.PerDC) {
		return
	}
	own := slices.SortedFunc(slices.Values(m.o.Replication.PerDC), func(a, b ring.DCReplicas) int { return cmp.Compare(a.DC, b.DC) })
	if m.o.Replication.N == r.N && slices.Equal(own, r.PerDC) {
		return
	}
	m.log.Warn().Str("configured", ring.ReplicationText(m.o.Replication.N, own)).Str("ring", ring.ReplicationText(r.N, r.PerDC)).
		Msg("replication.n or replication.per_dc differs from the ring, which holds: set them to its values, or change the ring with kvstore cluster replication")
}

// ringData is this node's data, as it follows the ring.
type ringData struct {
	ring     *ringState
	owner    *engineOwner
	replica  *replica.Replica
	hub      *pubsub.Hub
	requests *coordinator.Coordinator
	handoff  *handoff.Handoff
	keeper   *antientropy.Keeper
	driver   *transfer.Driver
}

// appoint has copies filled that the ring r, which is about to be adopted, gives to this node or
// leaves to it. They answer no reads before that.
func (d *ringData) appoint(before, r *ring.Ring, self ring.NodeID) error {
	if before == nil {
		return nil
	}
	return d.keeper.Appoint(appointed(before, r, self, d.requests.IsCatchingUp))
}

// follow has requests and anti-entropy go by r.
func (d *ringData) follow(before, r *ring.Ring) error {
	lost := before == nil && d.owner.emptied
	if lost {
		d.replica.MarkHoldsData()
	}
	if before == nil {
		d.hub.Meet(r.Members)
	}
	// A node that founds a ring alone has missed no write. A node that is in a ring with others may
	// have, although it holds nothing.
	d.requests.SetRing(r, before == nil && len(r.Members) == 1 && !d.replica.HoldsData())
	d.ring.Store(r)
	if err := d.keeper.Load(lost); err != nil {
		return err
	}
	if lost {
		return d.owner.own()
	}
	return nil
}

// resume has requests and anti-entropy go by the ring that the node had before it was started.
func (d *ringData) resume(known *ring.Ring) error {
	d.ring.Store(known)
	d.requests.SetRing(known, false)
	if d.owner.emptied {
		d.replica.MarkHoldsData()
	}
	return d.keeper.Load(d.owner.emptied)
}

// move begins to fill and move what a new ring asks for.
func (d *ringData) move() {
	d.driver.Wake()
	d.keeper.Appointed()
}

// appointed returns the partitions whose copies here have to be filled before they answer reads by
// the ring r:
//
//   - those that r gives this node in the place of a dead one,
//   - those that r leaves to this node because the other node of a transfer is dead. That node may
//     have told a reader of writes that only other replicas have now: writes that were not
//     acknowledged, or that a repair brought there.
//
// lags reports whether this node's copy still lacks writes of the replica whose place it takes.
func appointed(before, r *ring.Ring, self ring.NodeID, lags func(ring.Partition) bool) (ps []ring.Partition) {
	for _, t := range r.Transfers {
		place, unfilled := r.Unfilled(t.Partition)
		if t.To == self && unfilled && r.Replicas(t.Partition)[place] == t.To && !before.Holds(t.Partition, t.To) {
			ps = append(ps, t.Partition)
		}
	}
	isDead := func(id ring.NodeID) bool {
		m := r.Member(id)
		return m == nil || m.State == ring.Removed
	}
	for _, t := range before.Transfers {
		if t.Step == ring.Waiting || t.From == 0 || t.To == 0 || !r.Holds(t.Partition, self) {
			continue
		}
		p := t.Partition
		entered := t.To == self && isDead(t.From) && (t.Step == ring.Copying && !before.Holds(p, t.To) || lags(p))
		back := t.From == self && isDead(t.To) && t.Step == ring.Switched
		if _, unfilled := r.Unfilled(p); (entered || back) && !unfilled {
			ps = append(ps, p)
		}
	}
	return ps
}
