package coordinator

import (
	"sync/atomic"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// An entry can be committed by a later leader, which has only what a majority had. So the records on which
// an entry builds must be decided before it is added. The effects of earlier entries are. Any other record of
// the present term is, unless its write is under way or has failed.

// flights counts the writes of strict records that are under way, for each class of tokens.
type flights [4096]atomic.Int32

func (f *flights) of(t ring.Token) *atomic.Int32 { return &f[uint64(t)%uint64(len(f))] }

// depart is called under the key's lock, when a write stores a strict record that no journal has.
func (r *replication) depart(k replica.Key) {
	if !r.isAlone() && k.DB != replica.Journals {
		r.flying = append(r.flying, k.Token)
		r.c.journals.flights.of(k.Token).Add(1)
	}
}

// land reverses all calls of depart. failed says that a record is stored which a majority may lack.
func (r *replication) land(failed bool) {
	if failed && len(r.flying) > 0 {
		storeMax(&r.v.states[r.part].journal.doubted, uint64(r.grant.Tenure.Term))
	}
	for _, t := range r.flying {
		r.c.journals.flights.of(t).Add(-1)
	}
	r.flying = r.flying[:0]
}

// isDoubtful reports whether the key's entry would build on a record that may be undecided. An effect that is
// a whole object needs no base. The key is held, so no write departs meanwhile.
func (k *workingCopy) isDoubtful() bool {
	needsBase := k.read && (!k.wrote() || k.s.Object.Paged())
	if !needsBase || k.isAgreed() || !k.p.c.keeps(term.Base) {
		return false
	}
	return k.p.c.journals.flights.of(k.key.Token).Load() > 0 || k.p.hasFailedWrite()
}

func (p *partWrite) hasFailedWrite() bool {
	return p.v.states[p.part].journal.doubted.Load() == uint64(p.tenure.Term)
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
			b.c.o.Terms.At(p.part).Resign(p.tenure)
			return errConflict
		}
		doubtful = append(doubtful, k)
	}
	return b.prepare(doubtful)
}
