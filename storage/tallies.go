package storage

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"kvstore/storage/calendar"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/sum"
	"kvstore/storage/internal/wal"
	"kvstore/storage/tally"
)

// Tallies (package tally) take the way of the sums: the log has their changes, a layer beside each memtable
// adds these up, and the edit of the flush has the layer. So a start reads no record to count. A change is an
// operation of its own, in the log record of its write.

var errTally = errors.New("the changes of the tallies do not decode")

// Tally adds a list of changes of the tallies.
func (b *Batch) Tally(changes []byte) {
	if !tally.Valid(changes) {
		b.err = cmp.Or(b.err, errTally)
	} else if len(changes) > 0 {
		b.add(wal.OpTally, nil, changes, 0)
	}
}

// SetTallied is Set for a user key, with the change of its leaf's sum and a list of changes of the tallies.
func (d *DB) SetTallied(key, value []byte, delta uint64, changes []byte) (LSN, error) {
	if !tally.Valid(changes) {
		return 0, errTally
	}
	return d.write(wal.OpSet, entry.KindSet, key, value, delta, changes)
}

// logTally adds changes after the operation seq, and returns the last sequence number. The caller holds mu.
func (d *DB) logTally(seq uint64, changes []byte) uint64 {
	if len(changes) == 0 {
		return seq
	}
	d.pending.record = wal.AppendOp(d.pending.record, wal.OpTally, nil, changes)
	d.active.sums.tally(changes)
	return seq + 1
}

// Tally returns the counters of a slot, and whether they describe its visible records. If they do not, the
// caller may count the records and write the difference.
func (d *DB) Tally(slot int) (row tally.Row, exact bool) {
	var leaves [tally.SlotLeaves]uint64
	r := leavesOfSlot(slot)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sums.xorInto(leaves[:], r.Lo)
	row = d.sums.tallyOf(slot)
	check := uint64(row[tally.Check])
	for _, x := range leaves {
		check ^= x
	}
	return row, check == 0 && d.sums.exact.Has(r)
}

// Calendar returns a copy of the calendar that the changes of the tallies have made. It holds up writers and flushes, so
// it is meant for a start.
//
// A slot lacks the rows of an Ingest while a memtable has a change that clears it. The caller can tell by a counter.
func (d *DB) Calendar() *calendar.Calendar {
	d.tree.mu.lock()
	defer d.tree.mu.unlock()
	changes := d.tree.state.Calendar.Append(nil)
	if s := d.acquire(); s != nil {
		defer s.release()
		d.mu.Lock()
		for _, m := range slices.Backward(append([]*memoryTable{s.active}, s.immutable...)) {
			m.sums.applyRecent()
			changes = m.sums.tallies.Dates.Append(changes)
		}
		d.mu.Unlock()
	}
	c := new(calendar.Calendar)
	c.Apply(changes, uint32(time.Now().Unix()))
	return c
}

// hasDates reports whether the caller keeps a calendar. The engine does not begin one, because release 0.7.0 cannot
// read it.
func (s *sums) hasDates() bool {
	return s.isDated || slices.ContainsFunc(s.layers, func(m *sumLayer) bool { return m.tallies.Dates != nil })
}

func leavesOfSlot(slot int) sum.Range {
	return sum.Range{Lo: uint32(slot) * tally.SlotLeaves, Hi: uint32(slot+1) * tally.SlotLeaves}
}

func (s *sums) tallyOf(slot int) (row tally.Row) {
	s.tallies.AddTo(&row, slot)
	for _, m := range s.layers {
		m.applyRecent()
		m.tallies.AddTo(&row, slot)
	}
	return row
}

// deleteTallies resets the slots within some deleted leaves, by changes in m. It spoils those at the ends.
func (s *sums) deleteTallies(m *sumLayer, whole, touched sum.Range, seq uint64) {
	var buf []byte
	for slot := int(touched.Lo / tally.SlotLeaves); leavesOfSlot(slot).Lo < touched.Hi; slot++ {
		if r := leavesOfSlot(slot); r.Lo < whole.Lo || r.Hi > whole.Hi {
			s.spoilTally(m, slot, seq)
			continue
		}
		row, change := s.tallyOf(slot), tally.Row{}
		change.Subtract(&row)
		if buf = change.Append(buf[:0], slot); len(buf) > 0 && s.hasDates() {
			buf = calendar.AppendClear(buf, slot)
		}
		m.tallies.Apply(buf)
	}
}

// spoilTally makes the check of a slot fail, after records have gone that it still counts. Otherwise a record
// that was lost and stored again twice would cancel out in the check, and count three times.
func (s *sums) spoilTally(m *sumLayer, slot int, seq uint64) {
	if row := s.tallyOf(slot); row != (tally.Row{}) {
		m.tallies.Change(slot, tally.Check, row.Spoiler(seq))
	}
}
