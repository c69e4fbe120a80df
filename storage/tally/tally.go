// Package tally holds a row of counters for each slot of the token space, such as the number of its keys. The
// engine's caller decides what they count, and passes the change with each write.
//
// The first counter, Check, is no count. It is the XOR of the changes of the sums (package sum) by these
// writes. So a row is complete if Check equals the sum of its slot. A write without a tally, as by an earlier
// release, makes them differ.
//
// # On disk
//
// A list of changes has for each: the slot and the bit set of the changed counters (uvarints), and these
// changes. That of Check has 8 bytes, little endian, and the others are signed varints. For example, counter
// 1 of slot 5 rises by 3 and counter 2 falls by 1:
//
//	05 06 06 01
//
// From release 0.8.0 on, a change with an empty set is one of package calendar.
package tally

import (
	"encoding/binary"
	"math/bits"

	"kvstore/storage/calendar"
)

const (
	// Slots is the number of rows, and SlotLeaves the number of leaves of package sum in each.
	Slots, SlotLeaves = calendar.Slots, 16
	// Columns is the number of counters in a row.
	Columns = 24
	// Check is the column that is combined by XOR.
	Check = 0

	// A page has a few adjacent columns of some slots. So unused columns take no memory, and a write that
	// changes only the first ones touches one cache line.
	pageSlots, pageColumns = 128, 4
)

// Row is the counters of a slot, or a change of them.
type Row [Columns]int64

// Spoiler returns a change of Check that makes the check fail, and that a second such change does not undo.
func (r *Row) Spoiler(salt uint64) int64 {
	const odd = 0x9e3779b97f4a7c15
	return int64((uint64(r[Check]) + salt + 1) * odd)
}

// Subtract takes o from r.
func (r *Row) Subtract(o *Row) {
	r[Check] ^= o[Check]
	for c := Check + 1; c < Columns; c++ {
		r[c] -= o[c]
	}
}

// Append appends r as a change of a slot to dst. It appends nothing if r is zero.
func (r *Row) Append(dst []byte, slot int) []byte { return AppendColumns(dst, slot, r[:]...) }

// AppendColumns is Append for the first columns of a row whose others are zero.
func AppendColumns(dst []byte, slot int, r ...int64) []byte {
	set := uint64(0)
	for c := range r {
		if r[c] != 0 {
			set |= 1 << c
		}
	}
	if set == 0 {
		return dst
	}
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(slot)), set)
	for ; set != 0; set &= set - 1 {
		if c := bits.TrailingZeros64(set); c == Check {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(r[c]))
		} else {
			dst = binary.AppendVarint(dst, r[c])
		}
	}
	return dst
}

func combine(counter *int64, column int, change int64) {
	if column == Check {
		*counter ^= change
	} else {
		*counter += change
	}
}

type page [pageSlots][pageColumns]int64

// Table holds all rows. The zero value has only zeros.
type Table struct {
	pages [Slots / pageSlots][Columns / pageColumns]*page
	// Dates has the changes of the calendar that Apply has met, or is nil. The other methods leave it out.
	Dates *calendar.Changes
}

// Empty reports whether no counter was ever changed.
func (t *Table) Empty() bool { return t.pages == Table{}.pages }

// Change changes one counter.
func (t *Table) Change(slot, column int, change int64) {
	p := &t.pages[slot/pageSlots][column/pageColumns]
	if *p == nil {
		*p = new(page)
	}
	combine(&(*p)[slot%pageSlots][column%pageColumns], column, change)
}

// AddTo adds the row of a slot to r.
func (t *Table) AddTo(r *Row, slot int) {
	for group, p := range &t.pages[slot/pageSlots] {
		for i := 0; p != nil && i < pageColumns; i++ {
			c := group*pageColumns + i
			combine(&r[c], c, p[slot%pageSlots][i])
		}
	}
}

// Add adds all rows of o to t.
func (t *Table) Add(o *Table) {
	for at := range o.pages {
		for group, p := range &o.pages[at] {
			for s := 0; p != nil && s < pageSlots; s++ {
				for i, change := range &p[s] {
					if change != 0 {
						t.Change(at*pageSlots+s, group*pageColumns+i, change)
					}
				}
			}
		}
	}
}

// Append appends the changes that make t of an empty table.
func (t *Table) Append(dst []byte) []byte {
	for slot := range Slots {
		for _, p := range &t.pages[slot/pageSlots] {
			if p != nil && p[slot%pageSlots] != [pageColumns]int64{} {
				var r Row
				t.AddTo(&r, slot)
				dst = r.Append(dst, slot)
				break
			}
		}
	}
	return dst
}

// Valid reports whether changes is a list of changes.
func Valid(changes []byte) bool { return (*Table)(nil).Apply(changes) }

// Apply applies a list of changes. It stops and returns false where they do not decode.
func (t *Table) Apply(changes []byte) bool {
	for len(changes) > 0 {
		slot, n := binary.Uvarint(changes)
		if n <= 0 || slot >= Slots {
			return false
		}
		set, m := binary.Uvarint(changes[n:])
		if m <= 0 || set >= 1<<Columns {
			return false
		}
		if set == 0 {
			size := calendar.Size(changes)
			if size == 0 {
				return false
			}
			t.addDate(int(slot), changes[:size])
			changes = changes[size:]
			continue
		}
		for changes = changes[n+m:]; set != 0; set &= set - 1 {
			c, change, size := bits.TrailingZeros64(set), int64(0), 0
			if c != Check {
				change, size = binary.Varint(changes)
			} else if len(changes) >= 8 {
				change, size = int64(binary.LittleEndian.Uint64(changes)), 8
			}
			if size <= 0 {
				return false
			}
			if changes = changes[size:]; t != nil {
				t.Change(int(slot), c, change)
			}
		}
	}
	return true
}

func (t *Table) addDate(slot int, change []byte) {
	if t == nil {
		return
	}
	if t.Dates == nil {
		t.Dates = new(calendar.Changes)
	}
	t.Dates.Add(slot, change)
}
