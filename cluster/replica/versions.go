package replica

import (
	"sync/atomic"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// versionPeriod is the time in milliseconds after which a key is looked up again. Memory is expected to keep it so long.
const versionPeriod = 4000

// versions knows some keys that memory had in the present period, and their versions unless they have changed since.
// A later key replaces an earlier one. Only a node that runs groups of transactions needs the table.
type versions struct {
	table atomic.Pointer[versionTable]
}

type versionTable [1 << 16]versionEntry

// versionEntry has two hashes. The second has all of the first, so they need not change together.
type versionEntry struct{ key, version atomic.Uint64 }

func (t *versionTable) at(token ring.Token) *versionEntry { return &t[uint64(token)%uint64(len(t))] }

func (v *versions) entry(t ring.Token) *versionEntry {
	if v.table.Load() == nil {
		v.table.CompareAndSwap(nil, new(versionTable))
	}
	return v.table.Load().at(t)
}

// forget follows a change of a record. The caller holds the key's lock.
func (v *versions) forget(t ring.Token) {
	if table := v.table.Load(); table != nil {
		e := table.at(t)
		e.key.Store(0)
		e.version.Store(0)
	}
}

func keyAt(t ring.Token, now int64) uint64 { return mix(uint64(t), uint64(now/versionPeriod)) }

// versionHash has all that a load depends on besides the record.
func versionHash(t ring.Token, m Mark, version uint64, term vclock.Term, now int64) uint64 {
	hash := keyAt(t, now)
	for _, word := range [...]uint64{version, uint64(term), uint64(m.flushed), uint64(m.collected), m.era} {
		hash = mix(hash, word)
	}
	return hash
}

// Version returns the digest of a loaded strict record, which is equal on equal replicas. It is 0 unless the key exists,
// and shows the same for as long as it does.
func Version(s *Scratch) uint64 {
	o := &s.Object
	shown, _ := o.Shown()
	isSteady := shown != vclock.TypeNone && o.Collection.Summary.Deadlines == vclock.Deadlines{}
	isWhole := len(s.Stored()) > 0 && o.Omitted == 0
	if o.Term == 0 || !isSteady || !isWhole {
		return 0
	}
	return vclock.DigestOf(s.Stored())
}

// NoteVersion is Version, and keeps the result for HasVersion. The mark is from before the load, and now is in milliseconds.
func (r *Replica) NoteVersion(s *Scratch, k Key, before Mark, now int64) uint64 {
	version, e, st := Version(s), r.versions.entry(k.Token), r.stripeOf(k.Token)
	if !st.mu.TryLock() {
		return version
	}
	defer st.mu.Unlock()
	if r.MarkOf(k) == before && st.pendingIndex(k) == 0 { // the store's version may be old, and the overlay's is not decided
		_, deadline := s.Object.Shown()
		if e.key.Store(keyAt(k.Token, now)); version != 0 && !vclock.Expired(deadline, now+versionPeriod) {
			e.version.Store(versionHash(k.Token, before, version, s.Object.Term, now))
		}
	}
	return version
}

// HasVersion reports whether a key is known to have a version of a term, and to live at a time. Unless the caller holds
// the key's lock, it may just be getting another.
func (r *Replica) HasVersion(k Key, version uint64, term vclock.Term, now int64) bool {
	table := r.versions.table.Load()
	return table != nil && table.at(k.Token).version.Load() == versionHash(k.Token, r.MarkOf(k), version, term, now)
}

// SeemsWarm is IsWarm for a whole record, and notes its version. It spares popular keys the lookup, and so may miss a
// recent eviction.
func (r *Replica) SeemsWarm(k Key, now int64) bool {
	if r.versions.entry(k.Token).key.Load() == keyAt(k.Token, now) {
		return true
	}
	before := r.MarkOf(k)
	s, ready, err := r.TryRead(k)
	defer r.Release(s)
	if ready && err == nil {
		r.NoteVersion(s, k, before, now)
	}
	return ready || r.TryOutline(s, k)
}
