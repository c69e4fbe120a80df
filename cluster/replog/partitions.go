package replog

import (
	"iter"
	"math/bits"
	"sync/atomic"

	"kvstore/cluster/ring"
)

// partitions is a set that needs no lock.
type partitions [ring.Slots / 64]atomic.Uint64

func (ps *partitions) has(p ring.Partition) bool { return ps[p/64].Load()>>(p%64)&1 != 0 }

// set adds a partition, or removes it. It stores only a change, because that takes the cache line from the other loops.
func (ps *partitions) set(p ring.Partition, isIn bool) {
	switch word, mask := &ps[p/64], uint64(1)<<(p%64); {
	case ps.has(p) == isIn:
	case isIn:
		word.Or(mask)
	default:
		word.And(^mask)
	}
}

// among yields the logs of the partitions in a set.
func (ls logs) among(ps *partitions) iter.Seq[*Log] {
	return func(yield func(*Log) bool) {
		for first := 0; first < len(ls.byPartition); first += 64 {
			for word := ps[first/64].Load(); word != 0; word &= word - 1 {
				if l := ls.of(ring.Partition(first + bits.TrailingZeros64(word))); l != nil && !yield(l) {
					return
				}
			}
		}
	}
}
