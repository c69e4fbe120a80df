package storage

import (
	"bytes"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sort"

	"kvstore/storage/corrupt"
	"kvstore/storage/manifest"
)

// Range is the keys from Lo up to and excluding Hi.
type Range struct{ Lo, Hi []byte }

// rangeList holds ranges in key order, with gaps between them.
type rangeList []Range

// newRangeList returns the union of ranges.
func newRangeList(ranges []Range) (l rangeList) {
	for _, r := range slices.SortedFunc(slices.Values(ranges), func(a, b Range) int { return bytes.Compare(a.Lo, b.Lo) }) {
		if n := len(l) - 1; n < 0 || bytes.Compare(l[n].Hi, r.Lo) < 0 {
			l = append(l, r)
		} else if bytes.Compare(l[n].Hi, r.Hi) < 0 {
			l[n].Hi = r.Hi
		}
	}
	return l
}

// touching returns the ranges that have keys from lo up to and excluding hi. A nil hi is after every key.
func (l rangeList) touching(lo, hi []byte) rangeList {
	l = l[sort.Search(len(l), func(i int) bool { return bytes.Compare(l[i].Hi, lo) > 0 }):]
	return l[:sort.Search(len(l), func(i int) bool { return hi != nil && bytes.Compare(l[i].Lo, hi) >= 0 })]
}

// lostSet holds the key ranges that lost records to damage. A record of such a key is valid only if
// it is newer than every lost record. Otherwise a read returns a *CorruptError, never an older
// value and never an absent key. A lostSet is immutable, and nil if nothing is lost.
type lostSet struct {
	all []manifest.Mark
	// ranges holds the keys of all marks, and values the marks of single values. Both are in key order.
	ranges rangeList
	values []manifest.Mark
	// over[i] is the newest sequence number that the other marks may have lost in the i-th fragment, or 0.
	cuts fragments
	over []uint64
}

func newLostSet(all []manifest.Mark) *lostSet {
	if len(all) == 0 {
		return nil
	}
	s := &lostSet{all: all}
	var wide []manifest.Mark
	for _, m := range all {
		if s.ranges = append(s.ranges, Range{m.Lo, m.Hi}); m.IsValue() {
			s.values = append(s.values, m)
		} else {
			wide, s.cuts = append(wide, m), append(s.cuts, m.Lo, m.Hi)
		}
	}
	slices.SortFunc(s.values, compareValueMarks)
	s.ranges, s.cuts = newRangeList(s.ranges), newFragments(s.cuts)
	s.over = make([]uint64, len(s.cuts))
	for _, m := range wide {
		for i, end := s.cuts.span(m.Lo, m.Hi); i < end; i++ {
			s.over[i] = max(s.over[i], m.Seq)
		}
	}
	return s
}

// touching returns the marked ranges that have keys from lo up to and excluding hi.
func (s *lostSet) touching(lo, hi []byte) rangeList {
	if s == nil {
		return nil
	}
	return s.ranges.touching(lo, hi)
}

// list returns the marks in the order of their creation.
func (s *lostSet) list() []manifest.Mark {
	if s == nil {
		return nil
	}
	return s.all
}

// edited returns the set after an edit.
func (s *lostSet) edited(e *manifest.Edit) *lostSet {
	if len(e.Marks) == 0 && len(e.Unmarked) == 0 {
		return s
	}
	unmarked := slices.Sorted(slices.Values(e.Unmarked))
	all := slices.DeleteFunc(slices.Clone(s.list()), func(m manifest.Mark) bool {
		_, found := slices.BinarySearch(unmarked, m.ID)
		return found
	})
	return newLostSet(append(all, e.Marks...))
}

// newestLost returns the newest sequence number that may be lost for key, or 0.
func (s *lostSet) newestLost(key []byte) uint64 {
	if s == nil {
		return 0
	}
	if i := s.cuts.indexOf(key); i >= 0 {
		return s.over[i]
	}
	return 0
}

// within reports whether records may be lost for keys from lo to hi. hi itself is included only if
// closed is true. A nil lo is before every key, and a nil hi after every key.
func (s *lostSet) within(lo, hi []byte, closed bool) bool {
	if s == nil {
		return false
	}
	for i := max(0, s.cuts.indexOf(lo)); i < len(s.cuts); i++ {
		if hi != nil {
			if c := bytes.Compare(s.cuts[i], hi); c > 0 || c == 0 && !closed {
				return false
			}
		}
		if s.over[i] != 0 {
			return true
		}
	}
	return false
}

// lostError returns the error of a read in a range that lost records.
func (d *DB) lostError() error { return d.errLost }

func (d *DB) newLostError() error {
	return corrupt.New(d.name(QuarantineName), 0,
		"what was stored here was damaged and has been moved aside; it is served again once it has been refilled from other replicas")
}

// getWithLoss is get for a key that may have lost records up to the sequence number lost.
func (s *readState) getWithLoss(dst, key []byte, seq, deleted, lost uint64, io bool) (value []byte, found, ready bool, err error) {
	n, ready, err := s.newest(dst, key, seq, io)
	switch {
	case !ready || err != nil:
		return dst, false, ready, err
	case n.seq <= lost:
		return dst, false, true, s.db.lostError()
	case n.kind != kindSet || n.seq < deleted:
		return dst, false, true, nil
	}
	return n.value, true, true, nil
}

// Lost returns the key ranges that lost records to damage. A read there fails with a *CorruptError
// unless it finds a newer record. A range stays in the list until ClearLost.
func (d *DB) Lost() []Range { return d.LostIn(nil, nil) }

// LostIn returns those ranges of Lost that have keys from lo up to and excluding hi. A nil hi is no limit.
func (d *DB) LostIn(lo, hi []byte) []Range {
	s := d.acquire()
	if s == nil {
		return nil
	}
	defer s.release()
	return slices.Clone(s.version.lost.touching(lo, hi))
}

// ClearLost removes the marks of lost records for the keys from lo up to and excluding hi. The
// caller has repaired these keys from other replicas. The change is durable when ClearLost returns.
func (d *DB) ClearLost(lo, hi []byte) error { return d.ClearLostRanges([]Range{{lo, hi}}) }

// ClearLostRanges is ClearLost for many ranges, with one write.
func (d *DB) ClearLostRanges(ranges []Range) error {
	return d.clearLost(ranges, func(manifest.Mark) bool { return true })
}

// Losses are the losses of one moment, for a caller that repairs them while the engine may find more damage.
type Losses struct {
	db    *DB
	marks map[uint64]bool
}

// LossesIn returns the present losses from lo up to and excluding hi. Like LostValues, it leaves out the values of
// keys that may have lost whole records too.
func (d *DB) LossesIn(lo, hi []byte) Losses {
	l := Losses{d, map[uint64]bool{}}
	if s := d.acquire(); s != nil {
		defer s.release()
		for _, m := range s.version.lost.list() {
			isWithin := bytes.Compare(lo, m.Hi) < 0 && bytes.Compare(m.Lo, hi) < 0
			if isWithin && (!m.IsValue() || s.version.lost.newestLost(m.Lo) == 0) {
				l.marks[m.ID] = true
			}
		}
	}
	return l
}

// Clear is ClearLostRanges for these losses alone. It has an effect only once.
func (l Losses) Clear(ranges []Range) error {
	return l.db.clearLost(ranges, func(m manifest.Mark) bool { return l.marks[m.ID] })
}

// clearLost takes ranges out of the chosen marks.
func (d *DB) clearLost(ranges []Range, isChosen func(manifest.Mark) bool) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	repaired := newRangeList(ranges)
	err := d.editMarks(func(marks map[uint64]manifest.Mark, e *manifest.Edit) {
		var unmarked []Range
		for _, m := range sortedMarks(marks) {
			cleared := repaired.touching(m.Lo, m.Hi)
			if len(cleared) == 0 || !isChosen(m) {
				continue
			}
			unmarked = append(unmarked, Range{m.Lo, m.Hi})
			if e.Unmarked = append(e.Unmarked, m.ID); m.IsValue() { // the sums may still count its head
				e.Inexact = e.Inexact.With(inexactBy(m))
			}
			for _, r := range cleared {
				if bytes.Compare(m.Lo, r.Lo) < 0 {
					e.Marks = append(e.Marks, d.newMark(m.Lo, r.Lo, m.Seq))
				}
				m.Lo = r.Hi
			}
			if bytes.Compare(m.Lo, m.Hi) < 0 {
				e.Marks = append(e.Marks, d.newMark(m.Lo, m.Hi, m.Seq))
			}
		}
		if len(unmarked) > 0 {
			d.noteRepair(unmarked)
		}
	})
	if err != nil {
		return fmt.Errorf("record a repaired range: %w", err)
	}
	return nil
}

func sortedMarks(marks map[uint64]manifest.Mark) []manifest.Mark {
	var all []manifest.Mark
	for _, id := range slices.Sorted(maps.Keys(marks)) {
		all = append(all, marks[id])
	}
	return all
}

// newMark returns a mark with an unused id.
func (d *DB) newMark(lo, hi []byte, seq uint64) manifest.Mark {
	return manifest.Mark{ID: d.nextFile.Add(1) - 1, Seq: seq, Lo: bytes.Clone(lo), Hi: bytes.Clone(hi)}
}

// editMarks applies the edit that edit builds from the current marks. An empty edit does nothing.
func (d *DB) editMarks(edit func(map[uint64]manifest.Mark, *manifest.Edit)) error {
	return d.applyBuilt(func() change {
		var c change
		edit(d.tree.state.Marks, &c.edit)
		return c
	})
}

// Repaired reports whether the store was repaired offline, or lost its manifest, since the last
// AcknowledgeRepair. Writes that other nodes have seen may be missing, so the node must not
// continue its own history of writes.
func (d *DB) Repaired() bool {
	d.tree.mu.lock()
	defer d.tree.mu.unlock()
	return d.tree.state.Repaired
}

// NoteRepair durably sets Repaired.
func (d *DB) NoteRepair() error { return d.setRepair(manifest.Mended) }

// AcknowledgeRepair durably clears Repaired.
func (d *DB) AcknowledgeRepair() error { return d.setRepair(manifest.Known) }

func (d *DB) setRepair(r manifest.Repair) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	err := d.applyBuilt(func() change { return change{edit: manifest.Edit{Repair: r}} })
	if err != nil {
		return fmt.Errorf("record the repair: %w", err)
	}
	return nil
}

// GetRemaining is Get that also returns the newest remaining record of a key whose newer records may be
// lost. It is for callers that merge the result with data of other replicas.
func (d *DB) GetRemaining(dst, key []byte) (value []byte, found bool, err error) {
	for {
		if value, found, err = d.getRemaining(dst, key); err != errOverwritten {
			return value, found, err
		}
		runtime.Gosched()
	}
}

func (d *DB) getRemaining(dst, key []byte) (value []byte, found bool, err error) {
	s := d.acquire()
	if s == nil {
		return dst, false, ErrClosed
	}
	defer s.release()
	seq := d.visible.Load()
	n, _, err := s.newest(dst, key, seq, true)
	if err == d.lostError() {
		return dst, false, nil // the lost value hides all older ones
	}
	isSet := err == nil && n.seq != 0 && n.kind == kindSet
	if !isSet || n.seq < s.ranges.newest(key, seq) {
		return dst, false, err
	}
	return n.value, true, nil
}
