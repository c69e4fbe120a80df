package replica

import (
	"sync/atomic"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// Mark tells without the store that a key has not changed. Take it before the key is loaded.
type Mark struct {
	changes            uint32 // of all keys that share its counter
	era                uint64
	flushed, collected hlc.Timestamp
}

// changeCounts grow after each change of records, before their locks are released.
type changeCounts struct {
	era atomic.Uint64 // counts changeAll
	// byToken has many more counters than keys are written while a run waits for its vote.
	byToken [1 << 14]atomic.Uint32
}

func (c *changeCounts) of(t ring.Token) *atomic.Uint32 {
	return &c.byToken[uint64(t)%uint64(len(c.byToken))]
}

// Changes counts the changes of records, also those that no client can see.
func (r *Replica) Changes() uint64 {
	n := r.changes.era.Load()
	for i := range r.changes.byToken {
		n += uint64(r.changes.byToken[i].Load())
	}
	return n
}

// MarkOf returns the present mark of a key.
func (r *Replica) MarkOf(k Key) Mark {
	collected := hlc.Timestamp(r.deaths.horizon[k.Token.Slot()].Load())
	return Mark{r.changes.of(k.Token).Load(), r.changes.era.Load(), r.flushed.of(k.DB), collected}
}

// IsUnchanged reports whether the group has the lock of a key, and a load would find the same as at a mark. After false
// only Stamp can tell.
func (g *Group) IsUnchanged(k Key, since Mark) bool {
	word, bit := g.locked.place(k.Token)
	return *word&bit != 0 && g.r.MarkOf(k) == since
}

// change follows each change of one record. The caller holds its lock.
func (r *Replica) change(t ring.Token) {
	r.changes.of(t).Add(1)
	r.stripeOf(t).changed = r.moments.passed.Load()
	r.versions.forget(t)
}

// changeAll follows a change of many records. The caller holds their locks.
func (r *Replica) changeAll() {
	r.moments.endAll()
	r.changes.era.Add(1)
}
