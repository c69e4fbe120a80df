package nodestate

import (
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// Foreign records belong to partitions that this node does not replicate. It keeps them for
// replicas that are down, or has them left from when it was a replica.
//
// Replicas collect no tombstones while such records exist. So a foreign record that is older than
// what the replicas have collected has come back: with an old disk, or from beneath a damaged
// record. All replicas have held it, and may have deleted it since. This node treats it as absent.
// Otherwise the record would be sent to the replicas together with the next hint.

// SetCollected sets the time up to which the replicas of a partition have collected tombstones.
// This node is not one of them.
func (n *Node) SetCollected(p ring.Partition, h hlc.Timestamp) {
	if v := n.View(); v != nil && int(p) < v.Ring.Q {
		quorum.StoreMax(&n.copyStates.At(v, p).collected, uint64(h))
	}
}

// IgnoreForeign treats a record as absent if it is a foreign record that has come back. It reports
// whether it is.
func (n *Node) IgnoreForeign(v *quorum.View, p ring.Partition, s *replica.Scratch) bool {
	if v.Stores(p) {
		return false
	}
	newest := s.Object.Newest()
	if newest == nil || uint64(newest.Time) > n.copyStates.At(v, p).collected.Load() {
		return false
	}
	s.Ignore()
	return true
}
