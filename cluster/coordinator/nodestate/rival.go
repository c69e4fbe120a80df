package nodestate

import (
	"math/bits"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// When only the link between two replicas is cut, each may be the soft primary in its own view, and they depose each
// other through a third one. So a deposed node takes the replica that it cannot reach for a hidden rival, and avoids
// itself in the partitions where that one comes first. Its writes then go to the next replica, which passes them on.
// That ends when it reaches the rival again, or another node does not reach it either.

// noteRival follows the loss of a term. A node that can be reached would have asked for the lead first.
func (n *Node) noteRival(v *quorum.View, p ring.Partition) {
	if _, hasLead := n.Owner.Lead(p); !hasLead || n.HasElections() {
		return
	}
	usable, _ := v.Reachable(p)
	if hidden := bits.TrailingZeros64(^usable); hidden < v.Placements[p].N {
		n.rival.Store(uint64(v.IDAt(p, hidden)))
	}
}

// rivalBefore returns the position of the hidden rival if it comes before this node, else -1.
func (n *Node) rivalBefore(v *quorum.View, p ring.Partition) (pos int) {
	if id := n.rival.Load(); id != 0 {
		if pos = v.ReplicaPosition(p, ring.NodeID(id)); pos < int(v.Local[p]) {
			return pos
		}
	}
	return -1
}

// yieldsToRival reports whether this node leaves a partition to the hidden rival. It forgets one that can be reached.
func (n *Node) yieldsToRival(v *quorum.View, p ring.Partition) bool {
	pos := n.rivalBefore(v, p)
	if pos >= 0 && v.PeerAt(p, pos).Reach() >= quorum.Slow {
		n.rival.Store(0)
		return false
	}
	return pos >= 0
}

// NoteForwarded says that another node takes this one for the soft primary of a partition.
func (n *Node) NoteForwarded(v *quorum.View, p ring.Partition) {
	if n.rivalBefore(v, p) >= 0 {
		n.rival.Store(0)
	}
}
