package node

import (
	"cmp"
	"math/bits"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// This file shows clients and operators how package nodestate ranks replicas.

// Ranked returns the replicas of a partition as indexes of r.Members, in the order in which clients should use those
// that are not dead. The caller must not change the list.
func (n *Node) Ranked(r *ring.Ring, p ring.Partition) []uint16 {
	if v := n.Coordination.View(); v != nil && v.Ring == r {
		return n.Coordination.Ranked(v, p)
	}
	return r.ReplicaIndexes(p)
}

// Master returns the first replica by Ranked that this node can reach, or 0. It takes no lock.
func (n *Node) Master(r *ring.Ring, p ring.Partition) ring.NodeID {
	v := n.Coordination.View()
	for _, i := range n.Ranked(r, p) {
		if id := r.Members[i].ID; id == n.id.Node || n.Coordination.PeerIn(v, id).Reach() > quorum.Down {
			return id
		}
	}
	return 0
}

// RanksLast reports whether Ranked puts a member behind the others, unless it leads: it is degraded, or being filled.
func (n *Node) RanksLast(id ring.NodeID) bool {
	peer := n.Coordination.PeerOf(id)
	return peer.IsOutlier() || peer.IsUnfilled()
}

// Masters returns the members in the order in which a client should use them for all its keys, or nil if the ring
// prefers none. The first one ranks first in most partitions of the preferred primary.
func (n *Node) Masters() []ring.NodeID {
	r := n.ring.Load()
	if r == nil {
		return nil
	}
	order, firsts := r.PrimaryOrder(), map[ring.NodeID]int{}
	for p := range ring.Partition(r.Q) {
		if len(order) > 0 && r.Holds(p, order[0]) {
			firsts[r.Members[n.Ranked(r, p)[0]].ID]++
		}
	}
	for _, id := range order {
		if firsts[id] == 0 && n.RanksLast(id) {
			firsts[id] = -1
		}
	}
	slices.SortStableFunc(order, func(a, b ring.NodeID) int { return cmp.Compare(firsts[b], firsts[a]) })
	return order
}

// primaryAmong returns the replica in a set of positions that would get a write of this node now, or 0.
func (n *Node) primaryAmong(v *quorum.View, p ring.Partition, positions uint64) ring.NodeID {
	usable, prompt := v.Reachable(p)
	if pos := n.Coordination.FirstToAsk(v, p, usable&positions&v.Placements[p].All(), prompt); pos >= 0 {
		return v.IDAt(p, pos)
	}
	return 0
}

// countPrimaries returns of how many partitions each member is the primary. With local primaries, each data centre has one.
func (n *Node) countPrimaries() map[ring.NodeID]int {
	v, counts := n.Coordination.View(), map[ring.NodeID]int{}
	if v == nil {
		return counts
	}
	for p := range ring.Partition(v.Ring.Q) {
		place := &v.Placements[p]
		scopes := []uint64{place.All()}
		if v.Ring.LocalPrimaries {
			scopes = place.DCs[:place.NumDCs]
		}
		for _, scope := range scopes {
			counts[n.primaryAmong(v, p, scope)]++
		}
	}
	return counts
}

// Leaders returns for how many partitions this node sends its writes to each member at present. A partition has no
// leader while this node cannot tell, or while its writes are strict and lack a majority.
func (n *Node) Leaders() map[ring.NodeID]int {
	v, counts := n.Coordination.View(), map[ring.NodeID]int{}
	if v == nil {
		return counts
	}
	_, levels := n.Requests.Replication()
	for p := range ring.Partition(v.Ring.Q) {
		if id, _ := n.leaderAt(v, p, levels); id != 0 {
			counts[id]++
		}
	}
	return counts
}

// LeaderOf returns the member to which this node sends the writes of a key at the default levels, or 0; see Leaders.
// isRefused says that the writes are strict, and lack a majority. name may be only the beginning of the key.
func (n *Node) LeaderOf(t ring.Token, db uint8, name []byte) (leader ring.NodeID, isRefused bool) {
	v := n.Coordination.View()
	if v == nil {
		return 0, false
	}
	levels := n.Coordination.LevelsFor(db, name, n.Coordination.Defaults())
	if n.Coordination.IsSloppy(db) {
		levels.Mode = op.Sloppy
	}
	return n.leaderAt(v, v.Ring.PartitionOf(t), levels)
}

func (n *Node) leaderAt(v *quorum.View, p ring.Partition, levels op.Levels) (leader ring.NodeID, isRefused bool) {
	place := &v.Placements[p]
	usable, prompt, unknown := v.SurveyAt(p, levels.W)
	if unknown != 0 {
		return 0, false
	}
	if levels.Mode == op.Strict && 2*bits.OnesCount64(usable&place.All()) <= place.N {
		return 0, true
	}
	if member, _ := n.Coordination.SoftPrimary(v, p, levels, usable, prompt&place.All(), 0, 0); member >= 0 {
		leader = v.Ring.Members[v.MemberAt(p, member)].ID
	}
	return leader, false
}
