package nodestate

import (
	"time"

	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// Package owner knows how far the local copies can be relied on. This file brings it the events of
// anti-entropy and transfers, together with what they mean for terms and incarnations.

// Note applies an event of one partition.
func (n *Node) Note(k owner.Kind, p ring.Partition) {
	n.Owner.Step(time.Time{}, owner.Event{Kind: k, Partition: p}) // such events need no time, and have no actions
}

// IsUnsettled reports whether the local copy may have missed writes of a partition, or of its local lead.
func (n *Node) IsUnsettled(p ring.Partition) bool { return n.Owner.Trust(p) < owner.Settled }

// Disturbances returns the count with which a comparison of all replicas begins.
func (n *Node) Disturbances(p ring.Partition) uint32 { return uint32(n.Owner.Disturbances(p)) }

// Settle says that a comparison has brought the local copy up to date with all other replicas.
func (n *Node) Settle(p ring.Partition, disturbances uint32) {
	if n.HasLate(p) && n.Owner.Lacks(p) == 0 {
		n.Options.Terms.At(p).Compared()
	}
	n.Step(owner.Event{Kind: owner.Compared, Partition: p, Count: disturbances})
}

// SyncPartition follows Settle if this node has led the comparison. Another node may have passed a replica
// before it asked for the count.
func (n *Node) SyncPartition(p ring.Partition, disturbances uint32) {
	n.Step(owner.Event{Kind: owner.Equal, Partition: p, Count: disturbances})
}

// replicated returns the partitions that this node replicates, and that match.
func (n *Node) replicated(matches func(*quorum.View, ring.Partition) bool) (ps []ring.Partition) {
	if v := n.View(); v != nil {
		for p := range ring.Partition(v.Ring.Q) {
			if v.Local[p] >= 0 && matches(v, p) {
				ps = append(ps, p)
			}
		}
	}
	return ps
}

// Unsettled returns the number of unsettled partitions that this node replicates.
func (n *Node) Unsettled() int {
	return len(n.replicated(func(_ *quorum.View, p ring.Partition) bool { return n.IsUnsettled(p) }))
}

// Late returns the number of partitions for which HasLate holds.
func (n *Node) Late() int {
	return len(n.replicated(func(_ *quorum.View, p ring.Partition) bool { return n.HasLate(p) }))
}

// Unsynced returns the number of partitions whose reads wait for this node to compare their replicas.
func (n *Node) Unsynced() int { return len(n.replicated(n.isUnsynced)) }

func (n *Node) isUnsynced(v *quorum.View, p ring.Partition) bool {
	validates := n.Options.Syncs && v.Local[p] == 0 && v.Placements[p].Ordered > 1
	return validates && n.Owner.Trust(p) < owner.Synced
}

// Settleable returns the partitions that a comparison of their replicas could settle or sync now.
func (n *Node) Settleable() []ring.Partition {
	return n.replicated(func(v *quorum.View, p ring.Partition) bool {
		gains := n.IsUnsettled(p) || n.isUnsynced(v, p) || n.HasLate(p)
		return gains && n.Owner.IsComparable(p)
	})
}

// SetFilled says whether this node's copy of a partition may answer reads. A copy that may not
// still takes writes and counts among their acknowledgements, since it only lacks earlier ones. New
// events must not claim to have seen those; see incarnations. The node has a ring.
func (n *Node) SetFilled(p ring.Partition, filled bool) {
	if filled {
		if n.Owner.Lacks(p)&owner.LacksPast != 0 {
			n.NoteBypass(n.View(), p)
			n.Note(owner.Filled, p)
		}
		return
	}
	n.NoteLostRecords(p)
	n.Note(owner.Emptied, p)
	n.Options.Terms.At(p).Lose()
}

// Filled reports whether this node's copy of the partition of a token may answer reads.
func (n *Node) Filled(t ring.Token) bool {
	v := n.View()
	return v == nil || n.Lacks(v, v.Ring.PartitionOf(t)) == 0
}

// Lacks returns why the local copy answers no reads. A copy that replaces another one has every acknowledged
// write at once, and lacks only what readers may have seen beyond that. With two replicas the other one has
// that too, and every quorum asks it. There the copy answers at once, or no quorum could be read.
func (n *Node) Lacks(v *quorum.View, p ring.Partition) owner.Lack {
	lacks := n.Owner.Lacks(p)
	if place := &v.Placements[p]; lacks == owner.LacksLatest && v.MoveOf(p).Switched && place.HasTwoNearby() {
		return 0
	}
	return lacks
}

// MayBeCollected reports whether a record of the local copy may have values whose tombstones are gone, so
// that a write has to reconcile it first. A strict string yields to the majority that its leader reads instead.
func (n *Node) MayBeCollected(p ring.Partition, t ring.Token, record []byte) bool {
	if len(record) == 0 || n.Owner.Lacks(p)&owner.LacksPast == 0 {
		return false
	}
	return vclock.HasCollection(record) || !vclock.IsStrict(record) && n.Options.Replica.Collected(t) != 0
}

// CaughtUp says that this node's copy of a partition holds everything that readers may have seen at
// its partner, or at the replaced node. The caller has compared the copies after the partner had
// adopted the ring by which this node answers reads.
func (n *Node) CaughtUp(p ring.Partition) { n.Note(owner.CaughtUp, p) }

// IsCatchingUp reports whether this node's copy of a partition waits for CaughtUp.
func (n *Node) IsCatchingUp(p ring.Partition) bool {
	return n.Owner.Lacks(p)&owner.LacksLatest != 0
}
