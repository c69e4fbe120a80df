package coordinator

import (
	"sync/atomic"

	"kvstore/cluster/ring"
)

// unsettle notes that another node may have written what this one has not seen.
func (v *view) unsettle(p ring.Partition) {
	storeMax(&v.states[p].unsettledAt, v.states[p].doubts.Add(1))
	v.states[p].needs.Or(needsQuorum)
}

// inherit notes that another node has had the lead. This copy may lack increments of that node.
func (v *view) inherit(p ring.Partition) {
	v.unsettle(p)
	v.states[p].needs.Or(needsQuorum | needsCatchUp)
}

func (v *view) isUnsettled(p ring.Partition) bool { return v.states[p].needs.Load()&needsQuorum != 0 }

// setAvoided sets or clears a reason for which other replicas run this node's writes. Their writes
// may still be on the way here when the reason is gone, so all partitions become unsettled. Only
// one goroutine may call it at a time.
func (c *Coordinator) setAvoided(why *atomic.Bool, yes bool) {
	if why.Load() != yes {
		c.unsettle(c.o.Self)
		why.Store(yes)
	}
}

// avoided reports whether other replicas run this node's writes.
func (c *Coordinator) avoided() bool { return c.strained.Load() || c.slowDisk.Load() }

// allPrompt reports whether all replicas of a partition answer promptly. Other replicas run the
// writes of one that does not, and it may run writes at the same time.
func (v *view) allPrompt(p ring.Partition) bool {
	_, prompt := v.reachable(p)
	return prompt == v.placements[p].writers()
}

// UnsettledCount returns how often a partition became unsettled or had a bypass. A comparison of all
// its replicas that begins after UnsettledCount ends by passing the result to SettlePartition.
func (c *Coordinator) UnsettledCount(p ring.Partition) uint32 {
	v := c.view.Load()
	if v == nil || int(p) >= len(v.states) {
		return 0
	}
	return uint32(v.states[p].doubts.Load())
}

// SettlePartition settles a partition after a comparison that has brought this node's copy up to
// date with all other replicas. It does nothing if the partition became unsettled again after the
// call of UnsettledCount that returned doubt. It also does nothing while a replica, this node included, is
// avoided, because others may go on to write in its place.
func (c *Coordinator) SettlePartition(p ring.Partition, doubt uint32) {
	v := c.view.Load()
	if v == nil || int(p) >= len(v.states) || v.local[p] < 0 || v.states[p].lacks.Load() != 0 {
		return
	}
	if c.HasLate(p) {
		c.o.Terms.At(p).Compared()
	}
	s := &v.states[p]
	if !v.allPrompt(p) || c.avoided() || s.unsettledSince(doubt) {
		return
	}
	was := s.needs.And(^uint32(needsQuorum | needsCatchUp))
	if s.unsettledSince(doubt) {
		s.needs.Or(needsQuorum | was&needsCatchUp)
	}
}

// unsettledSince reports whether the partition became unsettled after UnsettledCount returned doubt.
func (s *copyState) unsettledSince(doubt uint32) bool {
	at := s.unsettledAt.Load()
	now := s.doubts.Load()
	return uint64(uint32(now)-doubt) > now-at
}

// Unsettled returns the number of unsettled partitions that this node replicates.
func (c *Coordinator) Unsettled() (n int) {
	v := c.view.Load()
	if v == nil {
		return 0
	}
	for p := range v.states {
		if v.local[p] >= 0 && v.isUnsettled(ring.Partition(p)) {
			n++
		}
	}
	return n
}

// Settleable returns the partitions that a comparison of their replicas could settle or sync now.
func (c *Coordinator) Settleable() (ps []ring.Partition) {
	v := c.view.Load()
	if v == nil || c.avoided() {
		return nil
	}
	for i := range v.states {
		p := ring.Partition(i)
		if v.local[p] >= 0 && (v.isUnsettled(p) || c.isUnsynced(v, p) || c.HasLate(p)) && v.states[p].lacks.Load() == 0 && v.allPrompt(p) {
			ps = append(ps, p)
		}
	}
	return ps
}

// SetFilled says whether this node's copy of a partition may answer reads. A copy that may not
// still takes writes and counts among their acknowledgements, since it only lacks earlier ones. New
// events must not claim to have seen those; see incarnations.
func (c *Coordinator) SetFilled(p ring.Partition, filled bool) {
	if !filled {
		c.NoteLostRecords(p)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if filled {
		delete(c.unfilled, p)
	} else {
		c.unfilled[p] = true
	}
	if v := c.view.Load(); v != nil && int(p) < len(v.states) {
		if filled {
			if v.states[p].lacks.Load()&lacksPast != 0 {
				c.bypassed(v, p)
			}
			v.states[p].lacks.And(^uint32(lacksPast))
		} else {
			v.unsettle(p)
			v.states[p].lacks.Or(lacksPast)
			if c.o.Terms != nil {
				c.o.Terms.At(p).Lose()
			}
		}
	}
}

// Filled reports whether this node's copy of the partition of a token may answer reads.
func (c *Coordinator) Filled(t ring.Token) bool {
	v := c.view.Load()
	return v == nil || v.states[v.ring.PartitionOf(t)].lacks.Load() == 0
}

// unsettle unsettles the partitions that this node shares with another one. With this node's own
// id, these are all partitions that it replicates.
func (c *Coordinator) unsettle(id ring.NodeID) {
	v := c.view.Load()
	if v == nil {
		return
	}
	for i := range v.states {
		if p := ring.Partition(i); v.local[p] >= 0 && v.ring.Holds(p, id) {
			v.unsettle(p)
		}
	}
}
