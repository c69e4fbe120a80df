package keyspace

import (
	"cmp"
	"slices"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// tally combines the counts that the holders of a partition have of one piece.
//
// A replica that lacks a write counts too few keys, and one that lacks a DEL too many. If a majority
// has the acknowledged writes, the median of all replicas lies between two of their counts. So the
// median applies, or the count of the first prompt replica if that is higher: it runs the writes, so it
// also has those of clients with lower levels. Without such a majority the highest count applies.
type tally struct {
	first         ring.NodeID
	majority      int  // of the replicas; 0 if writes need none, or if fallbacks count
	needsMajority bool // fewer counts give no result
	ofFirst       replica.Keys
	counts        []replica.Keys
}

func (t *tally) add(from ring.NodeID, count replica.Keys) {
	if t.counts = append(t.counts, count); from == t.first {
		t.ofFirst = count
	}
}

// isEnough reports whether the counts give a result.
func (t *tally) isEnough() bool {
	return len(t.counts) > 0 && (!t.needsMajority || len(t.counts) >= t.majority)
}

// result needs isEnough. A replica that was not asked may have the highest one.
func (t *tally) result() replica.Keys {
	slices.SortFunc(t.counts, func(a, b replica.Keys) int { return cmp.Compare(a.Living, b.Living) })
	rank := len(t.counts)
	if t.majority > 0 {
		rank = min(rank, t.majority)
	}
	if count := t.counts[rank-1]; count.Living > t.ofFirst.Living {
		return count
	}
	return t.ofFirst
}
