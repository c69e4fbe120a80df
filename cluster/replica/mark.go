package replica

import (
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// Mark tells without the store that a key has not changed. Take it before the key is loaded.
type Mark struct {
	changes            uint64 // of all keys of the stripe
	flushed, collected hlc.Timestamp
}

// MarkOf returns the present mark of a key.
func (r *Replica) MarkOf(k Key) Mark {
	return Mark{r.stripeOf(k.Token).changes.Load(), r.flushed.of(k.DB), hlc.Timestamp(r.deaths.horizon[k.Token.Slot()].Load())}
}

// IsUnchanged reports whether the group has the lock of a key, and a load would find the same as at a mark. After false
// only Stamp can tell.
func (g *Group) IsUnchanged(k Key, since Mark) bool {
	word, bit := g.locked.place(k.Token)
	return *word&bit != 0 && g.r.MarkOf(k) == since
}

// change follows each change of one record. The caller holds its lock.
func (r *Replica) change(t ring.Token) {
	st := r.stripeOf(t)
	st.changes.Add(1)
	st.changed = r.moments.passed.Load()
	r.versions.forget(t)
}

// changeAll follows a change of many records. The caller holds their locks.
func (r *Replica) changeAll() {
	defer r.versions.era.Add(1)
	r.moments.endAll()
	for i := range r.stripes {
		r.stripes[i].changes.Add(1)
	}
}
