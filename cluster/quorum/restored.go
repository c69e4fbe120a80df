package quorum

import "kvstore/cluster/ring"

// Fallbacks serve a partition whose replicas are all down, because its data is expected back. After a
// restore of the cluster a replica may never have been started. Fallbacks would then report its keys as
// missing for ever, and take writes that hide them. So they wait for one replica.

// Awaits reports whether a member has a place from a restore, and this node has not met it since.
func (v *View) Awaits(member uint16) bool {
	m := &v.Ring.Members[member]
	isOtherMember := m.ID != v.Self && m.State != ring.Removed
	return isOtherMember && !v.Peers[member].WasMet() && v.Ring.IsRestored(m)
}

// LacksRestored reports whether no replica of a partition can be used, and one of them is awaited.
func (v *View) LacksRestored(p ring.Partition) (lacks bool) {
	for _, m := range v.Ring.ReplicaIndexes(p) {
		if v.ReachOf(m) >= Slow {
			return false
		}
		lacks = lacks || v.Awaits(m)
	}
	return lacks
}
