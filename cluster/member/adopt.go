package member

import (
	"cmp"
	"fmt"
	"slices"

	"kvstore/cluster/ring"
)

// adopt makes r, which has been chosen, the node's ring if it is newer than the one that the node
// has. If the node is not in r, the process ends.
//
// The order matters. The node stores its promises as a voter and then the ring, before anything
// goes by the ring. Requests go by it before the other members are told.
func (m *Member) adopt(r *ring.Ring) error {
	return m.ring.Hold(func() error {
		before := m.ring.Load()
		if before != nil && (before.ClusterID != r.ClusterID || !r.NewerThan(before)) {
			m.freeze.thaw(before)
			return nil
		}
		switch self := r.Member(m.id.Node); {
		case before == nil && (self == nil || r.ClusterName != m.o.Ring.ClusterName):
			return fmt.Errorf("a ring of cluster %q, which this node has not joined", r.ClusterName)
		case self == nil || self.State == ring.Removed:
			m.admission.excluded("", r.Refusal(m.id.Node, m.o.Self.Name).Error())
			return nil
		}
		if err := m.save(before, r); err != nil {
			return err
		}
		m.recent.Add(r)
		if before == nil {
			m.o.Reach.Joined()
		}
		if err := m.data.Follow(before, r); err != nil {
			return err
		}
		m.fence.follow(before, r)
		m.warnReplication(before, r)
		if before != nil {
			m.seeOff(before, r)
		}
		m.rpc.SetPeers(m.addresses.peers(r, m.self))
		m.freeze.changed()
		m.freeze.thaw(r)
		for i := range r.Members {
			m.o.Reach.Update(r.Members[i].ID)
		}
		if before == nil {
			close(m.ring.joined)
		}
		m.log.Info().Uint64("epoch", uint64(r.Epoch)).Int("members", len(r.Members)).Msg("the ring has changed")
		if before == nil {
			m.warnWaiting(r)
		}
		m.fetcher.notify()
		m.planned.follow(r)
		m.data.Move()
		return nil
	})
}

// save stores a ring that is about to be adopted.
func (m *Member) save(before, r *ring.Ring) error {
	if before == nil {
		if err := m.founder.allows(r); err != nil {
			return err
		}
		if err := m.admitProfile(r.Profile); err != nil {
			return err
		}
		if m.o.Key != nil {
			if err := m.o.Key.Enter(); err != nil {
				return err
			}
		}
	}
	if err := m.register.adopting(r); err != nil {
		return err
	}
	if err := m.data.Appoint(before, r); err != nil {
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

// Resume sets the node's data, and continues with the ring of the directory, if it has one. The data
// goes by that ring already.
func (m *Member) Resume(data Data) error {
	m.data = data
	known := m.ring.Load()
	if known == nil {
		return nil
	}
	m.recent.Add(known)
	m.warnReplication(nil, known)
	m.warnWaiting(known)
	m.planned.load(known)
	if err := m.dir.NoteMember(); err != nil {
		return err
	}
	close(m.ring.joined)
	return nil
}

// ResumeFreeze keeps a promise that the process before this one has made. It comes after the node
// knows whether it holds data.
func (m *Member) ResumeFreeze() error { return m.freeze.resume(m.ring.Load()) }

// warnWaiting tells the operator if this node has no data although it has asked for its share.
func (m *Member) warnWaiting(r *ring.Ring) {
	if self := r.Member(m.self); self != nil && self.State == ring.Joining && !m.o.AwaitCommit {
		m.log.Warn().Msg(self.WaitingText())
	}
}

// warnReplication warns when the ring has another number of replicas than the node is configured
// for, once for each number that the ring has had.
func (m *Member) warnReplication(before, r *ring.Ring) {
	if before != nil && before.N == r.N && slices.Equal(before.PerDC, r.PerDC) {
		return
	}
	own := slices.SortedFunc(slices.Values(m.o.Ring.PerDC), func(a, b ring.DCReplicas) int { return cmp.Compare(a.DC, b.DC) })
	if m.o.Ring.N == r.N && slices.Equal(own, r.PerDC) {
		return
	}
	m.log.Warn().Str("configured", ring.ReplicationText(m.o.Ring.N, own)).Str("ring", ring.ReplicationText(r.N, r.PerDC)).
		Msg("replication.n or replication.per_dc differs from the ring, which holds: set them to its values, or change the ring with kvstore cluster replication")
}
