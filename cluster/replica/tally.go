package replica

import (
	"encoding/binary"

	"kvstore/cluster/ring"
	"kvstore/storage/key"
	"kvstore/storage/tally"
)

// Tallier is a Store that keeps counters for each slot through crashes; see package tally. It also stores
// Change.Tally.
type Tallier interface {
	// SetTallied is Set with a list of changes.
	SetTallied(key, value []byte, delta uint64, changes []byte) error
	// Tally returns the counters of a slot, and whether they describe its records.
	Tally(slot ring.Slot) (row tally.Row, exact bool)
}

// These are the counters of a slot. They are stored, so their numbers stay. They depend on the records alone,
// and include flushed and expired ones.
const (
	tallyBytes     = tally.Check + 1 + iota // see sizeOfRecord
	tallyDeadlines                          // keys with a deadline
	tallyKeys                               // the others, one counter for each database

	tallyDeleted  = tallyKeys + Databases // the bytes of deleted keys
	tallyRemovals = tallyDeleted + 1      // records with a tombstone
	tallyFields   = tallyRemovals + 1     // hashes with a field that has a deadline
)

// addTo counts a record of a database n times.
func (h *Head) addTo(row *tally.Row, db uint8, n int64) {
	row[tallyBytes] += n * h.Bytes
	switch {
	case h.Deleted:
		row[tallyDeleted] += n * h.Bytes
	case h.Deadline != 0:
		row[tallyDeadlines] += n
	case db < Databases && !h.Unreadable:
		row[tallyKeys+db] += n
	}
	if h.FieldEnd != 0 {
		row[tallyFields] += n
	}
	if h.Deleted || h.Removed != 0 {
		row[tallyRemovals] += n
	}
}

// appendTally appends how the replacement of a record changes the counters. An empty record is none.
func appendTally(dst, stored, before, after []byte, delta uint64) []byte {
	var h Head
	row := tally.Row{tally.Check: int64(delta)}
	db, _ := key.Database(stored)
	if len(before) > 0 {
		h.peek(stored, before)
		h.addTo(&row, db, -1)
	}
	if len(after) > 0 {
		h.peek(stored, after)
		h.addTo(&row, db, 1)
	}
	return row.Append(dst, int(binary.BigEndian.Uint64(stored)>>slotShift))
}

// tallyOf returns the change of the counters if write replaces the loaded record.
func (s *Scratch) tallyOf(write []byte, delta uint64) []byte {
	s.tallied = appendTally(s.tallied[:0], s.key, s.raw, write, delta)
	return s.tallied
}

// set stores an object with its changes of the sum and the counters.
func (r *Replica) set(stored, record []byte, delta uint64, changes []byte) error {
	if r.tallier == nil {
		return r.store.Set(stored, record, delta)
	}
	return r.tallier.SetTallied(stored, record, delta, changes)
}

func (r *Replica) storedTally(slot ring.Slot) (row tally.Row, exact bool) {
	if r.tallier == nil {
		return row, false
	}
	return r.tallier.Tally(slot)
}

// StartCount takes the counts of the stored keys from the store's counters, and reads no record. It returns the
// slots for which these do not suffice: those with deadlines, with flushed keys, or without exact counters. The
// caller passes them to CountSlot, and then calls end.
func (r *Replica) StartCount() (pending []ring.Slot, end func()) {
	done := make(chan struct{})
	r.counts.complete.Store(&done)
	r.lockAll()
	defer r.unlockAll()
	for db := range uint8(Databases) {
		r.counts.clear(db)
	}
	unpurged := r.Unpurged()
	for slot := range ring.Slot(ring.Slots) {
		if row, exact := r.storedTally(slot); !exact || !r.takeTally(slot, &row, unpurged) {
			pending = append(pending, slot)
		}
	}
	return pending, func() { close(done) }
}

// takeTally sets the counts of a slot, and reports whether they are complete.
func (r *Replica) takeTally(slot ring.Slot, row *tally.Row, unpurged Tags) (complete bool) {
	r.space.bytes[slot].Store(row[tallyBytes])
	r.space.deleted[slot].Store(row[tallyDeleted])
	if row[tallyFields] > 0 {
		r.space.lower(slot, 1) // the first pass finds out when
	}
	if row[tallyRemovals] > 0 {
		r.deaths.noteAt(slot, 0) // the first collection finds out when
	}
	for db := range uint8(Databases) {
		if keys := row[tallyKeys+db]; keys != 0 {
			if unpurged&TagOf(db) != 0 {
				return false
			}
			r.counts.of(db).living[slot].Store(keys)
		}
	}
	return row[tallyDeadlines] == 0
}

// CountSlot counts the keys of a slot from their heads, while writes go on. It corrects the store's counters.
// It returns the bytes that it has read, and the databases with flushed records. It may be repeated.
func (r *Replica) CountSlot(slot ring.Slot) (read int, flushed Tags, err error) {
	q, st := scanOf(slot, 0), &r.stripes[slot%stripes]
	q.Left, q.Opened = true, st.mu.Unlock
	st.mu.Lock()
	r.counts.clearSlot(slot) // later writes count themselves
	stored, _ := r.storedTally(slot)
	all, deleted := r.Bytes(slot, slot)
	var row tally.Row
	err = r.Heads(q, func(_ []byte, h *Head) bool {
		row[tally.Check] ^= int64(h.Sum)
		h.addTo(&row, h.Key.DB, 1)
		st.mu.Lock() // a flush resets the counts while it holds all locks
		defer st.mu.Unlock()
		if h.Newest.Time > r.flushed.of(h.Key.DB) {
			r.counts.change(h.Key.DB, slot, notKey, h.expiry())
			r.noteEnd(slot, h)
		} else if !h.Unreadable {
			flushed |= TagOf(h.Key.DB)
		}
		return true
	})
	if err != nil {
		return q.Read, flushed, err
	}
	r.space.bytes[slot].Add(row[tallyBytes] - all)
	r.space.deleted[slot].Add(row[tallyDeleted] - deleted)
	// After a failure, or beside flushed records, the next start counts again.
	if row.Subtract(&stored); r.tallier != nil && flushed == 0 && row != (tally.Row{}) {
		_ = r.store.Apply(&Change{Tally: row.Append(nil, int(slot))})
	}
	return q.Read, flushed, nil
}
