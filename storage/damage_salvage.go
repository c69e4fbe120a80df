package storage

import (
	"bytes"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/storage/compaction"
	"kvstore/storage/manifest"
	"kvstore/storage/sstable"
)

// Damage describes a damaged file to Options.OnDamage.
type Damage struct {
	// Err names the file, the offset and the reason.
	Err *CorruptError
	// Lost holds the key ranges that lost records; see DB.Lost. It is empty if nothing was lost.
	Lost []Range
}

// salvager replaces damaged tables. It writes the readable records of such a table to new tables,
// and adds a mark for the rest to the manifest (see lostSet). The damaged file stays in the
// quarantine.
//
// The damaged table stays in the tree until then. A read that needs a damaged block gets its error.
type salvager struct {
	signal
	mu sync.Mutex
	// found holds the numbers of the damaged tables, each with the first error. It is guarded by
	// mu.
	found map[uint64]*CorruptError

	// noticed counts the damaged files found, tables the replaced tables, and ranges the key ranges
	// that lost records.
	noticed, tables, ranges atomic.Int64
}

// noticeDamage reports a read error to the salvager if it is damage to a table. Readers may call
// it: for other errors it is cheap and takes no lock.
func (d *DB) noticeDamage(err error) {
	if err == nil {
		return
	}
	damage, ok := errors.AsType[*CorruptError](err)
	if !ok {
		return
	}
	base := filepath.Base(damage.File)
	number, parsed := strconv.ParseUint(strings.TrimSuffix(base, ".sst"), 10, 64)
	if parsed != nil || base != tableName(number) {
		return
	}
	h := &d.salvager
	h.mu.Lock()
	_, known := h.found[number]
	// This check needs the lock, because the salvager forgets a table only after it has left the
	// tree.
	known = known || d.hasLeftTree(number)
	if !known {
		if h.found == nil {
			h.found = map[uint64]*CorruptError{}
		}
		h.found[number] = damage
	}
	h.mu.Unlock()
	if !known {
		h.noticed.Add(1)
		d.logger.Error().Err(damage).Msg("damage was found in a table")
		h.notify()
	}
}

// NoteDamage has a table salvaged in which another reader of its file, such as a backup, has found damage. It ignores
// other errors.
func (d *DB) NoteDamage(err error) { d.noticeDamage(err) }

// hasLeftTree reports whether a table is no longer in the tree. Readers of an older state can still
// find its damage.
func (d *DB) hasLeftTree(number uint64) bool {
	s := d.acquire()
	if s == nil {
		return true
	}
	defer s.release()
	return s.version.tableByNumber(number) == nil
}

// pending returns the tables that wait for the salvager.
func (h *salvager) pending() map[uint64]bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.found) == 0 {
		return nil
	}
	numbers := make(map[uint64]bool, len(h.found))
	for n := range h.found {
		numbers[n] = true
	}
	return numbers
}

// salvageRetry is the time between attempts while a compaction uses the table or the disk fails.
const salvageRetry = time.Second

// runSalvager is the salvager's goroutine.
func (d *DB) runSalvager() {
	d.options.Nice()
	h := &d.salvager
	for {
		select {
		case <-h.c:
		case <-d.quit:
			return
		}
		for d.salvageAll() {
			select {
			case <-time.After(salvageRetry):
			case <-d.quit:
				return
			}
		}
	}
}

// salvageAll salvages all damaged tables. It reports whether some must be tried again later.
func (d *DB) salvageAll() (later bool) {
	h := &d.salvager
	h.mu.Lock()
	numbers := make([]uint64, 0, len(h.found))
	for n := range h.found {
		numbers = append(numbers, n)
	}
	h.mu.Unlock()
	for _, n := range numbers {
		done, err := d.salvageTable(n)
		switch {
		case errors.Is(err, ErrClosed):
			return false
		case err != nil:
			d.logger.Error().Err(err).Uint64("table", n).Msg("cannot salvage a damaged table yet")
			later = true
		case !done:
			later = true
		default:
			h.mu.Lock()
			delete(h.found, n)
			h.mu.Unlock()
			d.compactor.notify() // a compaction may use the table now
		}
	}
	return later
}

// salvageTable salvages one table. done is false if a compaction uses the table.
func (d *DB) salvageTable(number uint64) (done bool, err error) {
	c := &d.compactor
	c.mu.Lock()
	s := d.acquire()
	if s == nil {
		c.mu.Unlock()
		return false, ErrClosed
	}
	defer s.release()
	t, level := s.version.tableAndLevel(number)
	if t == nil || c.busy[number] || d.logError() != nil {
		c.mu.Unlock()
		return t == nil, nil
	}
	c.busy[number] = true
	c.mu.Unlock()
	err = d.replaceDamagedTable(s, t, level)
	c.mu.Lock()
	delete(c.busy, number)
	c.idle.Broadcast()
	c.mu.Unlock()
	d.compactor.notify()
	return err == nil, err
}

// tableAndLevel returns the version's table with that number, and its level.
func (v *version) tableAndLevel(number uint64) (*table, int) {
	for level, tables := range v.all() {
		for _, t := range tables {
			if t.Number == number {
				return t, level
			}
		}
	}
	return nil, 0
}

// replaceDamagedTable replaces a table by its readable records, and marks the rest as lost.
func (d *DB) replaceDamagedTable(s *readState, t *table, level int) error {
	b := builder{db: d, level: level, cutter: compaction.NewCutter(&compaction.Plan{}, d.options.TableSize)}
	walk := t.reader.NewSalvage()
	c, err := change{}, error(nil)
	if level == valueLevel {
		c.inherited = []*table{t}
		c.added, err = b.buildValues(walk, true)
	} else {
		c.added, err = b.build(walk, d.newRecordFilter(s, s.version.flushed, false), d.quit)
		c.edit.Removed, c.released = []uint64{t.Number}, b.released
	}
	if closed := walk.Close(); err == nil {
		err = closed
	}
	if err != nil {
		d.dropTables(c.added)
		return err
	}
	d.salvager.mu.Lock()
	damage := Damage{Err: d.salvager.found[t.Number]}
	d.salvager.mu.Unlock()
	if len(walk.Lost) == 0 {
		// All records are readable. But the indexes in memory date from the opening of the table,
		// and may be damaged in the file.
		if err := t.reader.Verify(); !IsCorrupt(err) {
			d.dropTables(c.added)
			if err == nil {
				d.logger.Warn().Err(damage.Err).Msg("the damaged table is readable now; the damage was temporary or not on the disk")
			}
			return err
		}
		d.logger.Warn().Err(damage.Err).Msg("all records of the damaged table are readable; rewriting the table")
	}
	for _, l := range walk.Lost {
		c.edit.Marks = append(c.edit.Marks, d.newMark(l.Lo, l.Hi, t.MaxSeq))
		damage.Lost = append(damage.Lost, Range{l.Lo, l.Hi})
	}
	if err := d.quarantineTable(t.Number); err != nil {
		d.dropTables(c.added)
		return err
	}
	if err := d.apply(c); err != nil {
		return err
	}
	d.reportDamage(t.Table, damage, walk.Lost)
	return nil
}

// reportDamage logs, counts and reports the records that a table has lost.
func (d *DB) reportDamage(m manifest.Table, damage Damage, lost []sstable.Lost) {
	d.salvager.tables.Add(1)
	d.salvager.ranges.Add(int64(len(damage.Lost)))
	for i, r := range damage.Lost {
		e := d.logger.Error().Uint64("table", m.Number).Hex("from", r.Lo).Hex("to", r.Hi)
		if i < len(lost) {
			e = e.Err(lost[i].Damage)
		}
		e.Msg("records are lost to damage; reads of these keys are left to other replicas until they are refilled")
	}
	if d.options.OnDamage != nil {
		d.options.OnDamage(damage)
	}
}

// dropDamagedTable removes a table that cannot be opened from the tree. It is called before the
// tree is published. The manifest that Open writes then includes the change. For a value table it
// returns the empty one that takes its place.
func (d *DB) dropDamagedTable(m manifest.Table, damage *CorruptError) (empty *table, err error) {
	if err := d.quarantineTable(m.Number); err != nil {
		return nil, err
	}
	sum := d.tree.state
	if m.Level == valueLevel {
		if empty, err = d.emptyValueTable(m); err != nil {
			return nil, err
		}
		sum.Tables[empty.Number] = empty.Table
	}
	delete(sum.Tables, m.Number)
	mark := d.newMark(m.Smallest, append(bytes.Clone(m.Largest), 0), m.MaxSeq)
	sum.Marks[mark.ID] = mark
	d.salvager.noticed.Add(1)
	d.logger.Error().Err(damage).Msg("cannot open a table; continuing without it")
	d.reportDamage(m, Damage{Err: damage, Lost: []Range{{mark.Lo, mark.Hi}}}, nil)
	return empty, nil
}
