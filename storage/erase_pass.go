package storage

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/sstable"
)

// pass is one walk of an erasure over the tree, or over the value tables. Each job takes one table.
//
// The walk goes through the levels from the top, and through each in key order. Merges move records only downwards,
// so none gets behind the position unseen, and the pass ends however busy the writers are.
//
// The compactor's mutex guards all fields but the first group, which does not change.
type pass struct {
	// seq is the last operation whose hidden records must go. No snapshot is older.
	seq uint64
	// onlyDeletions skips the tables without deletions.
	onlyDeletions bool
	// endOrigin is the first origin of the value tables that were written after the passes over the tree.
	endOrigin uint64
	// allValues collects the value tables that seem to have no garbage, too. References that damage has cost the tree
	// are never released.
	allValues bool

	// The position is a level, and there a key or an origin. The tables of level 0 have no order by key, so passed0
	// lists them.
	level   int
	key     []byte
	origin  uint64
	passed0 []uint64

	// hadTurn says that no other job was offered a turn since the last one of the pass.
	hadTurn bool
	bytes   int64 // of the passed tables
	isOver  bool
	err     error
}

func (c *compactor) setPass(p *pass) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pass = p
}

// pickErasure returns the next job of the pass, or nil. The first call after such a job returns nil, so that a merge
// gets a turn. The caller holds the compactor's mutex.
func (d *DB) pickErasure(s *readState) (j *job) {
	c := &d.compactor
	p := c.pass
	if p == nil || p.isOver || slices.ContainsFunc(c.running, func(j *job) bool { return j.pass == p }) {
		return nil
	}
	if p.hadTurn {
		p.hadTurn = false
		return nil
	}
	switch t := p.next(s.version); {
	case t == nil:
		p.isOver = true
		return nil
	case c.busy[t.Number] || d.salvager.pending()[t.Number]:
		return nil
	case !d.cleaner.isDone() && !d.hasRoomToErase(t):
		return nil // the space of the last table is about to return
	case p.level == valueLevel:
		j = newCollection(t)
		j.paced = true
	default:
		j = d.newRewrite(s, t, p.level)
		j.overlay.viewAsOldestReader()
	}
	j.pass = p
	return j
}

// next moves the position to the next table and returns it, or nil at the end.
func (p *pass) next(v *version) *table {
	for all := v.all(); ; p.level, p.key = p.level+1, nil {
		if i := slices.IndexFunc(all[p.level], p.isAhead); i >= 0 {
			return all[p.level][i]
		}
		if p.level >= levels-1 {
			return nil
		}
	}
}

// isAhead reports whether the pass has yet to take a table of its present level.
func (p *pass) isAhead(t *table) bool {
	switch {
	case p.level == valueLevel:
		mayHaveGarbage := p.allValues || t.extent().Obsolete() > 0
		return mayHaveGarbage && t.Values.Last >= p.origin && t.Values.First < p.endOrigin
	case t.MinSeq > p.seq, p.onlyDeletions && t.Deletes == 0:
		return false
	case p.level == 0:
		return !slices.Contains(p.passed0, t.Number)
	}
	return bytes.Compare(t.Largest, p.key) >= 0
}

// endStep follows a job of the pass. The caller holds the compactor's mutex.
func (p *pass) endStep(j *job, err error) {
	t := j.inputs[0]
	p.hadTurn, p.bytes = true, p.bytes+t.Size
	switch {
	case err != nil:
		p.isOver, p.err = true, err
	case p.level == valueLevel:
		p.origin = t.Values.Last + 1
	case p.level == 0:
		for _, t := range append(j.outputs, t) {
			p.passed0 = append(p.passed0, t.Number)
		}
	default:
		p.key = successor(t.Largest)
	}
}

// examine reports whether a job of a pass has to rewrite its table. An unchanged table needs no space, and the next
// backup does not send it again.
func (d *DB) examine(j *job, s *readState) (isDue bool, err error) {
	if j.level != valueLevel {
		if isDue, err = d.dropsAny(j, s); !isDue || err != nil {
			d.noticeDamage(err)
			return false, err
		}
	}
	if t := j.inputs[0]; !d.hasRoomToErase(t) || d.pinningOf(s.version).pins(t) {
		return false, refusal(errNoSpace)
	}
	return true, nil
}

// hasRoomToErase reports whether the rewrite of a table leaves writers their space.
func (d *DB) hasRoomToErase(t *table) bool { return t.Size+d.eraseMargin() <= d.freeSpace() }

// eraseMargin returns the space that an erasure leaves free: that of one flush. Unlike a merge, it gives the space of
// each table back before it takes the next.
func (d *DB) eraseMargin() int64 { return d.options.MemtableSize }

// marginOf returns the space that a job must leave free before it begins a table.
func (d *DB) marginOf(j *job) int64 {
	if j.pass != nil {
		return d.eraseMargin()
	}
	return d.mergeMargin()
}

// dropsAny reports whether the filter of a job drops a record of its table that is not later than the erasure.
func (d *DB) dropsAny(j *job, s *readState) (drops bool, err error) {
	const restEvery = 64 // records
	b, filter := d.builderOf(j, s), d.filterOf(j, s)
	it := compaction.NewMerge(j.iterators(b.uncached)...)
	for ok, n := it.First(), 1; ok && !drops && err == nil; ok, n = it.Next(), n+1 {
		var keeps bool
		keeps, err = filter.keeps(it.Key(), it.Seq(), it.Kind())
		drops = !keeps && it.Seq() <= j.pass.seq
		if n%restEvery == 0 && err == nil {
			if err = b.pacer.rest(n, nil, d.quit); d.closing() {
				err = ErrClosed
			}
		}
	}
	if err = cmp.Or(err, it.Close()); err != nil {
		return false, fmt.Errorf("search a table for hidden records: %w", err)
	}
	return drops, nil
}

// isSpent reports whether a deletion in a table hides no record of another table, and so may go. The filter drops those
// of its own table. Where records are lost, a deletion still says that its key is absent.
func (p *pass) isSpent(v *version, in *table, key []byte, seq uint64) (bool, error) {
	if seq > p.seq || v.lost != nil && v.lost.newestLost(key) != 0 {
		return false, nil
	}
	probe := sstable.NewProbe(key)
	for t := range v.tablesFor(key) {
		if t == in || t.MinSeq >= seq || t.reader.Excludes(probe) {
			continue
		}
		if _, found, _, err := t.newest(nil, key, seq, true); found || err != nil {
			return false, err
		}
	}
	return true, nil
}
