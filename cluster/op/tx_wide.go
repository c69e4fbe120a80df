package op

import "kvstore/cluster/ring"

// A strict transaction pays several messages for each of its partitions. A wide one has so many of them that others of
// its kind have mostly the same. So they gain by sharing a run even without a common key, and a slow partition that
// delays their run would have delayed many of them anyway.

const (
	// minWide is the least number of partitions of a wide transaction. It also has a quarter of those of the ring.
	minWide = 3
	// ampleKeys is the number of keys for each partition from which a transaction spreads its messages well by itself.
	ampleKeys = 16
)

// MayBeWide reports whether a transaction with a number of keys can be wide.
func MayBeWide(r *ring.Ring, keys int) bool { return min(keys, r.Q) >= minWide && 4*keys >= r.Q }

// IsWide reports whether a transaction on some keys is wide. lowest is the index of a key in its lowest partition.
func IsWide(r *ring.Ring, keys []ring.Token) (lowest int, is bool) {
	if !MayBeWide(r, len(keys)) {
		return 0, false
	}
	var used [ring.MaxPartitions / 64]uint64
	partitions, least := 0, ring.Partition(ring.MaxPartitions)
	for i, t := range keys {
		p := r.PartitionOf(t)
		if used[p/64]>>(p%64)&1 == 0 {
			used[p/64] |= 1 << (p % 64)
			partitions++
		}
		if p < least {
			lowest, least = i, p
		}
	}
	return lowest, MayBeWide(r, partitions) && len(keys) < ampleKeys*partitions
}
