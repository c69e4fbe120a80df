package replica

import (
	"fmt"
	"sync/atomic"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// deaths tracks dead records: tombstones, and values past their deadline.
//
// A partition has a horizon up to which all its replicas have agreed that they hold the same data
// (package merkle). Dead records from at or before it may be removed: every replica has them,
// so there is no older value left that they have to cover. From then on such a record counts as
// absent, whether or not it is removed yet. So replicas that remove it at different times do not
// differ.
type deaths struct {
	horizon [ring.Slots]atomic.Uint64 // hlc.Timestamp
	// taken is, by slot, the horizon of the replicas from which this local copy is or was filled:
	// see SetTakenHorizon.
	taken [ring.Slots]atomic.Uint64 // hlc.Timestamp
}

// Dead reports whether an object is dead at a horizon: each sibling is a tombstone, or a value past
// its deadline, from at or before the horizon. A collection must be empty or past its deadline.
func Dead(o *vclock.Object, horizon hlc.Timestamp) bool { return deadAt(o, horizon, horizon.Millis()) }

// deadAt is Dead with a Unix millisecond for the deadlines.
func deadAt(o *vclock.Object, horizon hlc.Timestamp, now int64) bool {
	if o.Term != 0 {
		if o.Carried > horizon {
			return false
		}
		now -= 2 * term.ExpiryMargin.Milliseconds() // by then it has expired for every leader
	}
	if o.Collection.Summary.Oldest != 0 && !vclock.Expired(o.ElementsEnd(), now) {
		return false
	}
	for i := range o.Siblings {
		s := &o.Siblings[i]
		hasValue := s.Kind != vclock.Tombstone && s.Kind != vclock.Edit
		if s.Time > horizon || hasValue && !vclock.Expired(o.DeadlineOf(s), now) {
			return false
		}
	}
	return len(o.Siblings) > 0
}

// SetDeathHorizon raises the horizon of the slots from first to last to h. Records that are dead at
// h count as absent from then on. A horizon never falls.
func (r *Replica) SetDeathHorizon(first, last ring.Slot, h hlc.Timestamp) {
	for s := int(first); s <= int(last); s++ {
		raise(&r.deaths.horizon[s], h)
	}
}

// SetTakenHorizon makes DropOutdated respect h too, in the slots from first to last. The caller is about
// to fill this copy from replicas that have removed dead records up to h. The copy's own horizon
// rises only after the fill. Without h, a hint could meanwhile restore a deleted value of a key
// that was compared already. No write that was admitted under a lower horizon is in progress when
// SetTakenHorizon returns.
func (r *Replica) SetTakenHorizon(first, last ring.Slot, h hlc.Timestamp) {
	if h == 0 {
		return
	}
	r.Exclusively(func() {
		for s := int(first); s <= int(last); s++ {
			raise(&r.deaths.taken[s], h)
		}
	})
}

// raise sets a horizon to h if it is lower.
func raise(horizon *atomic.Uint64, h hlc.Timestamp) {
	for {
		before := horizon.Load()
		if uint64(h) <= before || horizon.CompareAndSwap(before, uint64(h)) {
			return
		}
	}
}

// deadHere reports whether an object counts as absent under the horizon of its slot.
func (r *Replica) deadHere(k Key, o *vclock.Object) bool {
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Kind != vclock.Tombstone && s.Kind != vclock.Edit && o.DeadlineOf(s) == 0 {
			return false // the common case, which needs no look at the horizon
		}
	}
	h := r.deaths.horizon[k.Token.Slot()].Load()
	return h != 0 && Dead(o, hlc.Timestamp(h))
}

// Gone reports whether an object of another node must not be stored as a new record, because it is
// dead at the horizon: all replicas held it, and may have removed it since.
func (r *Replica) Gone(k Key, o *vclock.Object) bool { return r.deadHere(k, o) }

// DropOutdated drops outdated values from o, an object of another node. It may come from a hint,
// from an old disk or from a write that was delayed. Held is what this replica stores at present.
//
// A value is dropped if held does not know it, and it is from at or before the horizon. The horizon
// is the higher one of this copy's own and that of the replicas from which it is filled. All
// replicas once held such a value or its successor, so it was replaced or deleted since. The
// tombstone may be removed already. Stored again, the value would be restored for good, beside
// later writes. If this copy lacks the value for another reason, other replicas have it.
func (r *Replica) DropOutdated(k Key, o, held *vclock.Object) (some bool) {
	h := r.outdated(k.Token)
	if len(o.Siblings) == 0 || o.Siblings[0].Time > h {
		return false
	}
	some = o.ForgetOld(h, func(d vclock.Dot) bool { return held.Has(d) || held.Context.Covers(d) })
	if len(o.Siblings) == 0 {
		o.Reset()
	}
	return some
}

// noteDeath records the time at which a written record, or one of its elements, may become dead.
func (r *Replica) noteDeath(t ring.Token, h *Head) {
	if h.Deleted {
		r.dying.note(t.Slot(), h.Newest.Time.Millis(), weightOf(t, h.Bytes))
	} else if h.Deadline != 0 {
		r.dying.note(t.Slot(), max(h.Newest.Time.Millis(), h.Deadline), weightOf(t, h.Bytes))
	}
	if h.Removed != 0 {
		r.dying.note(t.Slot(), int64(h.Removed)*1000, urgent) // no head has the size of removed elements
	}
}

// MayHaveDeadlines reports whether the slots from first to last may have a key with a deadline.
func (r *Replica) MayHaveDeadlines(first, last ring.Slot) bool {
	for s := int(first); s <= int(last); s++ {
		if r.dying.first[s].Load() != 0 {
			return true
		}
	}
	return false
}

// SumAnew returns the sum in an encoded head, for a damaged store. It also records when the record may
// become dead, because the damage may have uncovered older records.
func (r *Replica) SumAnew(k, head []byte) uint64 {
	var h Head
	if h.decode(k, head) {
		r.noteDeath(h.Key.Token, &h)
	}
	return h.Sum
}

// IsWorthCollecting reports whether at least half of what Collect would read in some slots pays, if h were their horizon.
func (r *Replica) IsWorthCollecting(first, last ring.Slot, h hlc.Timestamp) bool {
	var all, paid int64
	for slot := first; slot <= last; slot++ {
		if !r.dying.isDue(slot, h.Millis()) {
			continue
		}
		if r.dying.weighs(slot, h.Millis(), urgent) {
			return true
		}
		cost := r.scanCost(slot, slot)
		if all += cost; r.dying.pays(slot, h.Millis(), cost) {
			paid += cost
		}
	}
	return 2*paid >= all || r.isSmall()
}

// Collect removes the dead records of the slots from first to last, each at its slot's horizon, and
// returns their number. It reads only slots that may have some. After each slot it calls pace with
// the number of bytes read, and stops if pace returns false.
func (r *Replica) Collect(first, last ring.Slot, pace func(bytes int) bool) (removed int, err error) {
	for s := int(first); s <= int(last); s++ {
		slot := ring.Slot(s)
		h := hlc.Timestamp(r.deaths.horizon[slot].Load())
		if h == 0 || !r.dying.isDue(slot, h.Millis()) {
			continue
		}
		r.dying.clear(slot)
		n, bytes, err := r.collectSlot(slot, h, pace)
		removed += n
		if err != nil {
			r.dying.note(slot, h.Millis(), urgent)
			return removed, err
		}
		if !pace(bytes) {
			return removed, nil
		}
	}
	return removed, nil
}

// slotShift is the position of the slot within a token.
const slotShift = key.TokenBits - 14

// collectSlot removes a slot's dead records in batches, and the dead elements of its collections.
func (r *Replica) collectSlot(slot ring.Slot, h hlc.Timestamp, pace func(bytes int) bool) (removed, read int, err error) {
	for q := scanOf(slot, tagDeadline|tagRemoval); ; {
		var batch [][]byte
		err := r.Heads(q, func(k []byte, head *Head) bool {
			if head.Newest.Time > h || !head.Deleted && !vclock.Expired(head.Deadline, h.Millis()) {
				if r.noteDeath(head.Key.Token, head); head.Removed == 0 || head.Removed > vclock.Second(h) {
					return true
				}
			}
			batch = append(batch, append([]byte(nil), k...))
			return len(batch) < purgeBatch
		})
		if read = q.Read; err != nil {
			return removed, read, fmt.Errorf("scan for dead records: %w", err)
		}
		for _, k := range batch {
			gone, err := r.removeIf(k, false, func(o *vclock.Object) bool {
				dead := Dead(o, h)
				if !dead && o.Term != 0 { // it dies later than its newest sibling says
					r.dying.note(slot, h.Millis()+1, 0)
				}
				return dead
			})
			if err == nil && !gone {
				err = r.collectElements(k, pace)
			}
			if err == ErrPending {
				r.dying.note(slot, h.Millis(), urgent) // for the next call
			} else if err != nil {
				return removed, read, err
			}
			if gone {
				removed++
			}
		}
		if len(batch) < purgeBatch {
			return removed, read, nil
		}
		q.Lower = append(batch[len(batch)-1], 0)
		r.endTurn()
	}
}

// removeIf removes a record, under its key's lock, if which returns true for its object. With
// salvage, that includes the readable part of a damaged record. Without, which may get an outline.
func (r *Replica) removeIf(k []byte, salvage bool, which func(o *vclock.Object) bool) (removed bool, err error) {
	token, db, _, err := key.ParseUser(k)
	if err != nil {
		return false, nil
	}
	st := r.stripeOf(ring.Token(token))
	st.mu.Lock()
	defer st.mu.Unlock()
	s, lost := Scratch{key: k}, false
	o := &s.Object
	if salvage || !r.readOutline(&s) {
		value, found, err := r.store.Get(nil, k)
		left, ok := r.store.(Salvager)
		if lost = ok && salvage && err != nil && r.corrupt(err); lost {
			value, found, err = left.GetRemaining(nil, k)
		}
		if s.raw = value; err != nil || !found || o.Decode(value) != nil {
			return false, err // the next reader reports a damaged record
		}
	}
	if !which(o) {
		return false, nil
	}
	if st.putsOff(ring.Token(token), k) {
		return false, ErrPending
	}
	if !salvage { // a repair brings the record back
		r.vanished.note(ring.Token(token), o)
	}
	if err := r.deleteRecord(ring.Token(token), &s); err != nil {
		return false, err
	}
	if newest := o.Newest(); !lost && newest != nil && newest.Time > r.flushed.of(db) {
		r.counts.change(db, ring.Token(token).Slot(), expiryOfObject(o), notKey)
	}
	return true, nil
}
