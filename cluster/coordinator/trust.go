package coordinator

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
)

// Package owner knows how far the local copies can be relied on. This file brings it the events of
// anti-entropy and transfers, together with what they mean for terms and incarnations.

// note applies an event of one partition.
func (c *Coordinator) note(k owner.Kind, p ring.Partition) {
	c.own.Step(time.Time{}, owner.Event{Kind: k, Partition: p}) // such events need no time, and have no actions
}

func (c *Coordinator) isUnsettled(p ring.Partition) bool { return c.own.Trust(p) < owner.Settled }

// setAvoided sets or clears a reason for which other replicas run this node's writes.
func (c *Coordinator) setAvoided(why *atomic.Bool, yes bool) {
	if why.Load() == yes {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	why.Store(yes)
	e := owner.Event{Kind: owner.Prompt, Node: c.o.Self}
	if c.avoided() {
		e.Kind = owner.Avoided
	}
	c.Step(e)
}

// avoided reports whether other replicas run this node's writes.
func (c *Coordinator) avoided() bool {
	return c.strained.Load() || c.slowDisk.Load() || c.behind.Load()
}

// Disturbances returns the count with which a comparison of all replicas begins.
func (c *Coordinator) Disturbances(p ring.Partition) uint32 { return uint32(c.own.Disturbances(p)) }

// Settle says that a comparison has brought the local copy up to date with all other replicas.
func (c *Coordinator) Settle(p ring.Partition, disturbances uint32) {
	if c.HasLate(p) && c.own.Lacks(p) == 0 {
		c.o.Terms.At(p).Compared()
	}
	c.Step(owner.Event{Kind: owner.Compared, Partition: p, Count: disturbances})
}

// SyncPartition follows Settle if this node has led the comparison. Another node may have passed a replica
// before it asked for the count.
func (c *Coordinator) SyncPartition(p ring.Partition, disturbances uint32) {
	c.Step(owner.Event{Kind: owner.Equal, Partition: p, Count: disturbances})
}

// replicated returns the partitions that this node replicates, and that match.
func (c *Coordinator) replicated(matches func(*view, ring.Partition) bool) (ps []ring.Partition) {
	if v := c.view.Load(); v != nil {
		for p := range ring.Partition(v.ring.Q) {
			if v.local[p] >= 0 && matches(v, p) {
				ps = append(ps, p)
			}
		}
	}
	return ps
}

// Unsettled returns the number of unsettled partitions that this node replicates.
func (c *Coordinator) Unsettled() int {
	return len(c.replicated(func(_ *view, p ring.Partition) bool { return c.isUnsettled(p) }))
}

// Unsynced returns the number of partitions whose reads wait for this node to compare their replicas.
func (c *Coordinator) Unsynced() int { return len(c.replicated(c.isUnsynced)) }

func (c *Coordinator) isUnsynced(v *view, p ring.Partition) bool {
	validates := c.o.Syncs && v.local[p] == 0 && v.placements[p].ordered > 1
	return validates && c.own.Trust(p) < owner.Synced
}

// Settleable returns the partitions that a comparison of their replicas could settle or sync now.
func (c *Coordinator) Settleable() []ring.Partition {
	return c.replicated(func(v *view, p ring.Partition) bool {
		gains := c.isUnsettled(p) || c.isUnsynced(v, p) || c.HasLate(p)
		return gains && c.own.IsComparable(p)
	})
}

// SetFilled says whether this node's copy of a partition may answer reads. A copy that may not
// still takes writes and counts among their acknowledgements, since it only lacks earlier ones. New
// events must not claim to have seen those; see incarnations. The node has a ring.
func (c *Coordinator) SetFilled(p ring.Partition, filled bool) {
	if filled {
		if c.own.Lacks(p)&owner.LacksPast != 0 {
			c.bypassed(c.view.Load(), p)
			c.note(owner.Filled, p)
		}
		return
	}
	c.NoteLostRecords(p)
	c.note(owner.Emptied, p)
	if c.o.Terms != nil {
		c.o.Terms.At(p).Lose()
	}
}

// Filled reports whether this node's copy of the partition of a token may answer reads.
func (c *Coordinator) Filled(t ring.Token) bool {
	v := c.view.Load()
	return v == nil || c.lacks(v, v.ring.PartitionOf(t)) == 0
}

// lacks returns why the local copy answers no reads. A copy that replaces another one has every acknowledged
// write at once, and lacks only what readers may have seen beyond that. With two replicas the other one has
// that too, and every quorum asks it. There the copy answers at once, or no quorum could be read.
func (c *Coordinator) lacks(v *view, p ring.Partition) owner.Lack {
	lacks := c.own.Lacks(p)
	if place := &v.placements[p]; lacks == owner.LacksLatest && v.moveOf(p).switched && place.hasTwoNearby() {
		return 0
	}
	return lacks
}

func (p *placement) hasTwoNearby() bool { return p.n == 2 && p.ndcs == 1 }

// CaughtUp says that this node's copy of a partition holds everything that readers may have seen at
// its partner, or at the replaced node. The caller has compared the copies after the partner had
// adopted the ring by which this node answers reads.
func (c *Coordinator) CaughtUp(p ring.Partition) { c.note(owner.CaughtUp, p) }

// IsCatchingUp reports whether this node's copy of a partition waits for CaughtUp.
func (c *Coordinator) IsCatchingUp(p ring.Partition) bool {
	return c.own.Lacks(p)&owner.LacksLatest != 0
}
