package replicate

import (
	"sync/atomic"

	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/invariant"
)

// unacked counts the writes of strict records that are under way, for each class of tokens.
type unacked [4096]atomic.Int32

func (f *unacked) of(t ring.Token) *atomic.Int32 { return &f[uint64(t)%uint64(len(f))] }

// BeginUnacked is called under the key's lock, when a write stores a strict record that no journal has.
func (r *Replication) BeginUnacked(k replica.Key) {
	if !r.to.IsAlone() && k.DB != replica.Journals {
		r.unacked = append(r.unacked, k.Token)
		r.c.unacked.of(k.Token).Add(1)
	}
}

// EndUnacked reverses all calls of BeginUnacked. failed says that a record is stored which a majority may lack.
func (r *Replication) EndUnacked(failed bool) {
	r.withdrawLinks()
	for _, t := range r.unacked {
		if v := r.to.View; failed {
			quorum.StoreMax(r.c.doubted.At(v, v.Ring.PartitionOf(t)), uint64(r.to.Grant.Tenure.Term))
		}
		if left := r.c.unacked.of(t).Add(-1); invariant.Enabled && left < 0 {
			panic("replicate: a strict record is acknowledged twice")
		}
	}
	r.unacked = r.unacked[:0]
}

// MayBeUnacked reports whether a write of a strict record with this token may be under way.
func (c *Coordinator) MayBeUnacked(t ring.Token) bool { return c.unacked.of(t).Load() > 0 }

// HasUnacked is MayBeUnacked for all tokens.
func (c *Coordinator) HasUnacked() bool {
	for i := range c.unacked {
		if c.unacked[i].Load() > 0 {
			return true
		}
	}
	return false
}

// HasFailedIn reports whether a term of a partition has stored a strict record here that a majority may lack.
func (c *Coordinator) HasFailedIn(v *quorum.View, p ring.Partition, t vclock.Term) bool {
	for doubted := range c.doubted.Lineage(v, p) { // a term outlasts a doubling
		if doubted.Load() == uint64(t) {
			return true
		}
	}
	return false
}
