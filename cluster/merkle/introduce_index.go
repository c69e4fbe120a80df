package merkle

import (
	"slices"

	"kvstore/cluster/ring"
)

// writersIndex has the partitions of each node in one ring. Without it, each pair of nodes would walk the whole table.
type writersIndex struct {
	ring       *ring.Ring
	partitions map[ring.NodeID][]ring.Partition
}

// partitionsOf returns the partitions whose writes a node gets, in ascending order. The caller must not change them.
func (k *Keeper) partitionsOf(r *ring.Ring, id ring.NodeID) []ring.Partition {
	index := k.writers.Load()
	if index == nil || index.ring != r {
		index = &writersIndex{r, make(map[ring.NodeID][]ring.Partition, len(r.Members))}
		for p := range ring.Partition(r.Q) {
			for _, writer := range writersOf(r, p) {
				index.partitions[writer] = append(index.partitions[writer], p)
			}
		}
		k.writers.Store(index)
	}
	return index.partitions[id]
}

// writersOf returns the replicas of a partition, and the partner of one.
func writersOf(r *ring.Ring, p ring.Partition) []ring.NodeID {
	if _, partner, ok := r.Partner(p); ok && !r.Holds(p, partner) {
		return append(slices.Clip(r.Replicas(p)), partner)
	}
	return r.Replicas(p)
}
