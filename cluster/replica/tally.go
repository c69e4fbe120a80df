package replica

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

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
	tallyKeys                               // the others, one counter for each of the first databases

	tallyDeleted  = tallyKeys + key.FirstDatabases // the bytes of deleted keys
	tallyRemovals = tallyDeleted + 1               // records with a tombstone
	tallyFields   = tallyRemovals + 1              // hashes with a field that has a deadline
	tallyFurther  = tallyFields + 1                // like tallyKeys, for all further databases together
)

// addTo counts a record of a database n times.
func (h *Head) addTo(row *tally.Row, db uint8, n int64) {
	row[tallyBytes] += n * h.Bytes
	switch {
	case h.Deleted:
		row[tallyDeleted] += n * h.Bytes
	case h.Deadline != 0:
		row[tallyDeadlines] += n
	case h.Unreadable:
	case db < key.FirstDatabases:
		row[tallyKeys+db] += n
	case db != Journals:
		row[tallyFurther] += n
	}
	if h.FieldEnd != 0 {
		row[tallyFields] += n
	}
	if h.Deleted || h.Removed != 0 {
		row[tallyRemovals] += n
	}
}

// appendTally appends how the replacement of a record changes the counters. A head without bytes is no record.
func appendTally(dst, stored []byte, before, after *Head) []byte {
	slot, check := int(binary.BigEndian.Uint64(stored)>>slotShift), int64(before.Sum^after.Sum)
	if before.isPlainKey() && after.isPlainKey() && (before.Deadline == 0) == (after.Deadline == 0) {
		return tally.AppendColumns(dst, slot, check, after.Bytes-before.Bytes) // most writes
	}
	row := tally.Row{tally.Check: check}
	db, _ := key.Database(stored)
	if before.Bytes > 0 {
		before.addTo(&row, db, -1)
	}
	if after.Bytes > 0 {
		after.addTo(&row, db, 1)
	}
	return row.Append(dst, slot)
}

// isPlainKey reports whether the record is a key that counts only with its bytes and its deadline.
func (h *Head) isPlainKey() bool {
	isKey := h.Bytes > 0 && !h.Deleted && !h.Unreadable
	return isKey && h.FieldEnd == 0 && h.Removed == 0
}

// peekSum is peek with the sum. An empty record gives the zero head.
func (h *Head) peekSum(stored, record []byte, keyHash uint64) {
	if len(record) == 0 {
		*h = Head{}
		return
	}
	h.peek(stored, record)
	h.Sum = sumOf(keyHash, record)
}

// replace describes the loaded record and the write that replaces it, each once for all counts. An empty write is a
// removal. It returns the changes of the leaf's sum and of the counters.
func (s *Scratch) replace(write []byte) (delta uint64, changes []byte) {
	keyHash := xxhash.Sum64(s.key)
	if !s.isOutline {
		s.before.peekSum(s.key, s.raw, keyHash)
	}
	s.after.peekSum(s.key, write, keyHash)
	s.tallied = appendTally(s.tallied[:0], s.key, &s.before, &s.after)
	return s.before.Sum ^ s.after.Sum, s.tallied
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
// slots for which these do not suffice: those with deadlines, flushed keys or keys of further databases, and those
// without exact counters. The caller passes them to CountSlot, and then calls end.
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
	for db := range uint8(key.FirstDatabases) {
		if keys := row[tallyKeys+db]; keys != 0 {
			if unpurged&TagOf(db) != 0 {
				return false
			}
			r.counts.of(db).living[slot].Store(keys)
		}
	}
	return row[tallyDeadlines] == 0 && row[tallyFurther] == 0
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
