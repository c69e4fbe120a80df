package stream

import (
	"math"
	"slices"
)

// remove removes entries that a cursor has yielded from the writers, in ascending order.
func (s Stream) remove(writers []writer, entries []Entry) {
	for _, e := range entries {
		s.c.BeginBulk()
		i := slices.IndexFunc(writers, func(w writer) bool { return w.name == e.writer })
		w := &writers[i]
		hasEarlier := slices.ContainsFunc(writers[:i], func(o writer) bool { return o.node == w.node && o.from < o.to })
		if e.index == w.from && !hasEarlier {
			s.c.Trim(e.key, e.dot)
			w.from++
		} else {
			s.c.Delete(e.key)
		}
	}
	s.c.EndBulk()
}

// Delete removes the entries with some IDs, and returns how many of the IDs it has found.
func (s Stream) Delete(ids []ID) (found int) {
	var highest ID
	for _, id := range ids {
		if entries := slices.Collect(s.Range(id, id, math.MaxInt, false).All()); len(entries) > 0 {
			s.remove(s.writers(), entries)
			found, highest = found+1, later(highest, id)
		}
	}
	if found > 0 {
		own := s.ownTip(s.appendTips(nil))
		own.join(Tip{Deleted: highest})
		s.writeTip(own)
	}
	return found
}

// Trimming says which of the first entries of a stream go.
type Trimming struct {
	ByID       bool
	MinID      ID   // with ByID, the lowest ID that stays
	MaxLen     int  // without ByID, the number of entries that stay
	Roughly    bool // remove only whole blocks of entries
	Limit      int  // the most entries to remove; 0 for no limit
	References References
}

// A block of Redis has up to these sizes.
const blockEntries, blockBytes = 100, 4096

// trimBatch is the number of entries that a trim holds in memory.
const trimBatch = 512

// Trim removes entries, and returns their number.
func (s Stream) Trim(t Trimming) (removed int) {
	length := s.Len()
	n := length - t.MaxLen
	if t.ByID {
		n = s.trimmable(s.writers(), t, length).Len()
	}
	if t.Limit > 0 {
		n = min(n, t.Limit)
	}
	if inBlocks := t.Roughly && t.References == Keep; inBlocks && n > 0 && n < length {
		size := len(s.entryAt(s.c.Len() - 1).Fields)
		end := max(s.Tip().Added-int64(length), 0) + int64(n) // blocks count from the first entry ever
		n -= int(end % int64(min(max(blockBytes/max(size, 1), 1), blockEntries)))
	}
	if t.References != Keep {
		return s.trimReferenced(t, n)
	}
	for ; removed < n; removed += min(n-removed, trimBatch) {
		writers := s.writers()
		s.remove(writers, slices.Collect(s.trimmable(writers, t, min(n-removed, trimBatch)).All()))
	}
	return removed
}

// trimmable returns a cursor for the entries that may go.
func (s Stream) trimmable(writers []writer, t Trimming, limit int) *Cursor {
	var runs []run
	upTo, some := t.MinID.Previous()
	for _, w := range writers {
		if !t.ByID {
			runs = append(runs, w.run)
		} else if some && w.first.Less(t.MinID) {
			runs = append(runs, s.between(w, ID{}, upTo))
		}
	}
	if (t.ByID || t.References == Spare) && len(runs) > 0 {
		for _, g := range s.Groups() {
			spared := g.Delivered
			if t.References == Spare {
				spared = MaxID()
			}
			for _, unread := range g.unread(writers, spared) {
				runs = without(runs, unread)
			}
		}
	}
	return s.cursor(runs, limit, false)
}

// without returns the parts of runs that lie outside of another run.
func without(runs []run, spared run) (rest []run) {
	for _, r := range runs {
		for _, part := range [...]run{{r.from, min(r.to, spared.from)}, {max(r.from, spared.to), r.to}} {
			if part.from < part.to {
				rest = append(rest, part)
			}
		}
	}
	return rest
}
