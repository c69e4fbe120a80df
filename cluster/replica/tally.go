package replica

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/calendar"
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
	// Calendar returns a copy of the calendar; see dates.go.
	Calendar() *calendar.Calendar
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

// appendTally appends how the replacement of a record changes the counters and the calendar. A head without bytes is
// no record.
func (r *Replica) appendTally(dst, stored []byte, before, after *Head) []byte {
	slot, check := int(binary.BigEndian.Uint64(stored)>>slotShift), int64(before.Sum^after.Sum)
	if before.Deadline|after.Deadline|before.FieldEnd|after.FieldEnd != 0 && r.tallier != nil {
		db, _ := key.Database(stored)
		r.prefetchDeadlines(db, ring.Slot(slot))
		dst = appendDates(dst, slot, db, before, after)
	}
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
func (r *Replica) replace(s *Scratch, write []byte) (delta uint64, changes []byte) {
	keyHash := xxhash.Sum64(s.key)
	if !s.isOutline {
		s.before.peekSum(s.key, s.raw, keyHash)
	}
	s.after.peekSum(s.key, write, keyHash)
	if vclock.IsPaged(write) {
		r.paged.note(ring.Token(binary.BigEndian.Uint64(s.key)))
	}
	s.tallied = r.appendTally(s.tallied[:0], s.key, &s.before, &s.after)
	return s.before.Sum ^ s.after.Sum, s.tallied
}

// spoilTally appends a change after which a start counts the slot again. It is for a write that replaces a lost
// record, which the counters still include.
func (r *Replica) spoilTally(changes []byte, slot ring.Slot, salt uint64) []byte {
	row, _ := r.storedTally(slot)
	return tally.AppendColumns(changes, int(slot), row.Spoiler(salt))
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
