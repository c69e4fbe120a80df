package replica

import (
	"cmp"
	"context"
	"iter"
	"math"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// Databases is above the byte of each database; see package key. The bytes below it that no client can select may be
// flushed and counted like the others, without an effect.
const Databases = key.DatabaseEnd

// Journals is the database of the journals of strict transactions. No client can select it, and its records
// are neither flushed, counted nor observed.
const Journals = key.Journals

// IsDatabase reports whether records may have a byte as their database.
func IsDatabase(db uint8) bool { return key.IsOfClients(db) || db == Journals }

// counts contains the number of keys of this replica, by database and slot. Every write updates it.
// The counts are complete when the keys from before the start are counted; see StartCount.
type counts struct {
	dbs      [Databases]atomic.Pointer[tables]
	further  atomic.Bool // one of the further databases has had a table
	complete atomic.Pointer[chan struct{}]
	began    uint32        // second of New: keys that had expired by then are not counted
	expired  atomic.Uint32 // second of the last call of Expire

	pending   atomic.Int32            // the slots that StartCount has left to CountSlot
	isPending [ring.Slots]atomic.Bool // those of them that are not done
}

// tables contains the counts of one database.
type tables struct {
	living   [ring.Slots]atomic.Int64 // keys that have not expired
	expiring [ring.Slots / groupSlots]atomic.Pointer[[groupSlots]expiring]
}

// groupSlots is the number of slots whose deadlines are allocated together. Expire skips the groups
// that never had a deadline.
const groupSlots = 128

// expiry is the end of a key: Unix milliseconds, forever, or notKey for a tombstone or an absent
// record.
type expiry int64

const (
	notKey  expiry = 0
	forever expiry = math.MaxInt64
)

func expiryOf(kind vclock.Kind, deadline int64) expiry {
	switch {
	case kind == vclock.Tombstone:
		return notKey
	case deadline == 0:
		return forever
	}
	return expiry(deadline)
}

// expiryOfObject returns the expiry of what an object's siblings or its collection show.
func expiryOfObject(o *vclock.Object) expiry {
	if o.Collection.Used {
		if t, deadline := o.Shown(); t != vclock.TypeNone {
			return expiryOf(vclock.Edit, deadline)
		}
		return notKey
	}
	return expiryOf(o.Front())
}

// change updates the counts after a record was replaced.
func (c *counts) change(db uint8, slot ring.Slot, before, after expiry) {
	if before == after || db == Journals {
		return
	}
	t := c.of(db)
	if n := t.note(c, slot, after, 1) + t.note(c, slot, before, -1); n != 0 {
		t.living[slot].Add(n)
	}
}

// note records the expiry of n keys, and returns n if they have not expired.
func (t *tables) note(c *counts, slot ring.Slot, l expiry, n int32) int64 {
	if l == notKey || l != forever && !t.deadlines(c, slot).change(int64(l), n, c.expired.Load()) {
		return 0
	}
	return int64(n)
}

// of returns the counts of a database. They take 128 KiB, allocated at first use.
func (c *counts) of(db uint8) *tables {
	p := &c.dbs[db%Databases]
	if t := p.Load(); t != nil {
		return t
	}
	if db >= key.FirstDatabases {
		c.further.Store(true)
	}
	p.CompareAndSwap(nil, new(tables))
	return p.Load()
}

// used returns the part of dbs that may have tables. Work for each slot visits no more.
func (c *counts) used() []atomic.Pointer[tables] {
	if c.further.Load() {
		return c.dbs[:]
	}
	return c.dbs[:key.FirstDatabases]
}

// deadlines returns the expiry times of a slot, allocated at first use. All slots take 640 KiB.
func (t *tables) deadlines(c *counts, slot ring.Slot) *expiring {
	if e := t.existing(slot); e != nil {
		return e
	}
	e := new([groupSlots]expiring)
	for i := range e {
		e[i].passed = min(c.began, cmp.Or(c.expired.Load(), c.began)) // the clock may have been set back
	}
	t.expiring[slot/groupSlots].CompareAndSwap(nil, e)
	return t.existing(slot)
}

// existing returns the expiry times of a slot, or nil if they are not allocated.
func (t *tables) existing(slot ring.Slot) *expiring {
	if e := t.expiring[slot/groupSlots].Load(); e != nil {
		return &e[slot%groupSlots]
	}
	return nil
}

// clear resets the counts of a database.
func (c *counts) clear(db uint8) { c.dbs[db%Databases].Store(nil) }

// clearSlot resets the counts of a slot in all databases.
func (c *counts) clearSlot(s ring.Slot) {
	for db := range c.used() {
		t := c.dbs[db].Load()
		if t == nil {
			continue
		}
		t.living[s].Store(0)
		if e := t.existing(s); e != nil {
			e.clear()
		}
	}
}

// Keys contains the key counts of some slots.
type Keys struct {
	Living   int64   // without expired ones, which Expire removes up to a second late
	Expiring int64   // those of them with a deadline
	Left     float64 // sum of the milliseconds until those expire
}

// Counted returns the databases for which Count may report keys, in their order. It is complete once Count has
// returned for the first one.
func (r *Replica) Counted() iter.Seq[uint8] {
	return func(yield func(uint8) bool) {
		for db := range uint8(Databases) {
			if (db == 0 || r.counts.dbs[db].Load() != nil) && !yield(db) {
				return
			}
		}
	}
}

// Count returns the key counts of a database in the slots from first to last. It waits until the
// keys from before the start are counted.
func (r *Replica) Count(ctx context.Context, db uint8, first, last ring.Slot) (Keys, error) {
	for {
		done := r.counts.complete.Load()
		if done != nil {
			select {
			case <-*done:
			case <-ctx.Done():
				return Keys{}, ctx.Err()
			}
		}
		k := r.counts.dbs[db%Databases].Load().sum(first, last)
		if r.counts.complete.Load() == done { // or a new count may have cleared some of the slots
			return k, nil
		}
	}
}

// sum returns the keys in the slots from first to last. A nil t has none.
func (t *tables) sum(first, last ring.Slot) (k Keys) {
	if t == nil {
		return k
	}
	now := time.Now().UnixMilli()
	for i := int(first); i <= int(last); i++ {
		t.addTo(&k, ring.Slot(i), now)
	}
	return k
}

// addTo adds the keys of a slot to k. A nil t has none.
func (t *tables) addTo(k *Keys, slot ring.Slot, nowMillis int64) {
	if t == nil {
		return
	}
	k.Living += t.living[slot].Load()
	if e := t.existing(slot); e != nil {
		keys, left := e.count(nowMillis)
		k.Expiring += keys
		k.Left += left
	}
}

// FirstLiving returns the first token from t on whose slot may have a living key of a database, or ring.TokenEnd.
// It returns t while the keys from before the start are not counted.
func (r *Replica) FirstLiving(db uint8, t ring.Token) ring.Token {
	counts, done := r.counts.dbs[db%Databases].Load(), r.counts.complete.Load()
	if done != nil {
		select {
		case <-*done:
		default:
			return t
		}
	}
	slot := int(t.Slot())
	for slot < ring.Slots && (counts == nil || counts.living[slot].Load() == 0) {
		slot++
	}
	if r.counts.complete.Load() != done || r.counts.dbs[db%Databases].Load() != counts {
		return t
	}
	return max(t, ring.Token(slot)<<slotShift)
}

// Expire removes expired keys from the counts, and calls expired with their number in each slot. It
// must be called several times a second.
func (r *Replica) Expire(now time.Time, expired func(slot ring.Slot, keys int64)) {
	at := uint32(now.Unix())
	if r.counts.expired.Swap(at) == at {
		return
	}
	for db := range r.counts.dbs {
		if t := r.counts.dbs[db].Load(); t != nil {
			t.expire(at, expired)
		}
	}
}

// expire removes the keys that have expired at a second.
func (t *tables) expire(at uint32, expired func(slot ring.Slot, keys int64)) {
	for group := range t.expiring {
		e := t.expiring[group].Load()
		if e == nil {
			continue
		}
		for i := range e {
			if keys := e[i].expire(at); keys != 0 {
				slot := ring.Slot(group*groupSlots + i)
				t.living[slot].Add(-keys)
				expired(slot, max(keys, 0))
			}
		}
	}
}
