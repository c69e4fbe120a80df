package coordinator

import (
	"sync/atomic"

	"kvstore/cluster/internal/invariant"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// An entry can be committed by a later leader, which has only what a majority had. So the records on which
// an entry builds must be decided before it is added. The effects of earlier entries are. Any other record of
// the present term is, unless its write is under way or has failed.

// unacked counts the writes of strict records that are under way, for each class of tokens.
type unacked [4096]atomic.Int32

func (f *unacked) of(t ring.Token) *atomic.Int32 { return &f[uint64(t)%uint64(len(f))] }

// BeginUnacked is called under the key's lock, when a write stores a strict record that no journal has.
func (r *replication) BeginUnacked(k replica.Key) {
	if !r.to.IsAlone() && k.DB != replica.Journals {
		r.unacked = append(r.unacked, k.Token)
		r.c.unacked.of(k.Token).Add(1)
	}
}

// EndUnacked reverses all calls of BeginUnacked. failed says that a record is stored which a majority may lack.
func (r *replication) EndUnacked(failed bool) {
	if failed && len(r.unacked) > 0 {
		storeMax(r.c.doubted.At(r.to.View, r.to.Partition), uint64(r.to.Grant.Tenure.Term))
	}
	for _, t := range r.unacked {
		if left := r.c.unacked.of(t).Add(-1); invariant.Enabled && left < 0 {
			panic("replicate: a strict record is acknowledged twice")
		}
	}
	r.unacked = r.unacked[:0]
}

// isDoubtful reports whether the key's entry would build on a record that may be undecided. An effect that is
// a whole object needs no base. The key is held, so no write of it begins meanwhile.
func (k *workingCopy) isDoubtful() bool {
	needsBase := k.read && (!k.wrote() || k.s.Object.Paged())
	if !needsBase || k.isAgreed() || !k.p.c.node.KeepsRule(term.Base) {
		return false
	}
	return k.p.c.replicas.MayBeUnacked(k.key.Token) || k.p.hasFailedWrite()
}

func (p *partitionWrite) hasFailedWrite() bool {
	return p.c.replicas.HasFailedIn(p.to.View, p.to.Partition, p.tenure.Term)
}

// decideBases probes the doubtful keys of a branch with a claim. After a failed write all keys of the partition
// are doubtful. So the tenure ends, and the next one carries each key once.
func (b *branch) decideBases() error {
	var doubtful []*workingCopy
	for _, k := range b.keys {
		if !k.isDoubtful() {
			continue
		}
		if p := k.p; p.hasFailedWrite() {
			b.c.node.Options.Terms.At(p.to.Partition).Resign(p.tenure)
			return errConflict
		}
		doubtful = append(doubtful, k)
	}
	return b.prepare(doubtful)
}

// MayBeUnacked reports whether a write of a strict record with this token may be under way.
func (c *replicaCoordinator) MayBeUnacked(t ring.Token) bool { return c.unacked.of(t).Load() > 0 }

// HasFailedIn reports whether a term of a partition has stored a strict record here that a majority may lack.
func (c *replicaCoordinator) HasFailedIn(v *view, p ring.Partition, t vclock.Term) bool {
	return c.doubted.At(v, p).Load() == uint64(t)
}
