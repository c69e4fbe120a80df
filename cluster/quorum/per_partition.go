package quorum

import (
	"iter"
	"sync/atomic"

	"kvstore/cluster/ring"
)

// PerPartition has a T for each partition, which successive views share. Each layer keeps its own state of the
// partitions in one. A ring with another number of partitions has other values. The zero PerPartition is ready.
type PerPartition[T any] struct {
	latest atomic.Pointer[partitionValues[T]]
}

type partitionValues[T any] struct {
	values  []T
	earlier *partitionValues[T] // for another number of partitions
}

// At returns the value for a partition of a view.
func (s *PerPartition[T]) At(v *View, p ring.Partition) *T {
	for {
		latest := s.latest.Load()
		for l := latest; l != nil; l = l.earlier {
			if len(l.values) == len(v.Local) {
				return &l.values[p]
			}
		}
		s.latest.CompareAndSwap(latest, &partitionValues[T]{make([]T, len(v.Local)), latest})
	}
}

// Lineage iterates over the values for a partition, and for those that it was a part of before doublings.
func (s *PerPartition[T]) Lineage(v *View, p ring.Partition) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for l := s.latest.Load(); l != nil; l = l.earlier {
			if len(l.values) <= len(v.Local) && !yield(&l.values[int(p)%len(l.values)]) {
				return
			}
		}
	}
}

// StoreMax raises x to a value if it is lower.
func StoreMax(x *atomic.Uint64, least uint64) {
	for {
		before := x.Load()
		if before >= least || x.CompareAndSwap(before, least) {
			return
		}
	}
}
