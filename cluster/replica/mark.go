package replica

import "kvstore/cluster/vclock/hlc"

// Mark tells without the store that a key has not changed. Take one before a load, and another one under the key's
// lock. If they are equal, a second load would find the same. Otherwise only Group.Stamp can tell.
type Mark struct {
	changes            uint64 // of all keys of the stripe
	flushed, collected hlc.Timestamp
}

// MarkOf returns the present mark of a key.
func (r *Replica) MarkOf(k Key) Mark {
	return Mark{r.stripeOf(k.Token).changes.Load(), r.flushed.of(k.DB), hlc.Timestamp(r.deaths.horizon[k.Token.Slot()].Load())}
}

// changeAll follows a change of many records. The caller holds their locks.
func (r *Replica) changeAll() {
	for i := range r.stripes {
		r.stripes[i].changes.Add(1)
	}
}
