package storage

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/values"
	"kvstore/storage/manifest"
)

// Damage describes a damaged file to Options.OnDamage.
type Damage struct {
	// Err names the file, the offset and the reason.
	Err *CorruptError
	// Lost holds the key ranges that lost records; see DB.Lost.
	Lost []Range
	// Values is the number of single values that are lost besides; see DB.LostValues.
	Values int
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
	// failure is the error of the last attempt to salvage them. It is guarded by mu.
	failure error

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
	damage, ok := asDamage(err)
	if !ok {
		return
	}
	number, isTable := tableNumber(filepath.Base(damage.File))
	if !isTable {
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

// unreadable returns the tables that wait for the salvager because of a read error.
func (h *salvager) unreadable() []uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return unreadable(h.found)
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
	numbers := slices.Sorted(maps.Keys(h.found))
	h.mu.Unlock()
	if len(h.unreadable()) > 0 && !d.awaitDevice() {
		return false
	}
	var failure error
	defer func() {
		d.options.Jobs.Note("salvage", failure)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.failure = failure
	}()
	for _, n := range numbers {
		done, err := d.withTable(n, d.replaceDamagedTable)
		switch {
		case errors.Is(err, ErrClosed):
			return false
		case err != nil:
			d.logger.Error().Err(err).Uint64("table", n).Msg("cannot salvage a damaged table yet")
			later, failure = true, err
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

// withTable calls replace while no other job can use a table. done is false if a compaction uses the table, or the
// tree accepts no change.
func (d *DB) withTable(number uint64, replace func(s *readState, t *table, level int) error) (done bool, err error) {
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
	err = replace(s, t, level)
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
	if err := d.checkDisk(d.salvager.unreadable()); err != nil {
		if t.reader.Verify() == nil {
			return nil // the device is back
		}
		return err
	}
	b := builder{db: d, level: level, cutter: compaction.NewCutter(&compaction.Plan{}, d.options.TableSize)}
	walk := t.reader.NewSalvage(d.probeDevice)
	c, err := change{}, error(nil)
	if level == valueLevel {
		c.inherited = []*table{t}
		walk.Known = sync.OnceValues(func() ([]values.Block, error) { return d.referencedBlocks(s.version.levels[:], t.Table) })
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
	damage := d.salvager.found[t.Number]
	d.salvager.mu.Unlock()
	if len(walk.Lost) == 0 {
		// All records are readable. But the indexes in memory date from the opening of the table,
		// and may be damaged in the file.
		if err := t.reader.Verify(); !IsCorrupt(err) {
			d.dropTables(c.added)
			if err == nil {
				d.logger.Warn().Err(damage).Msg("the damaged table is readable now; the damage was temporary or not on the disk")
			}
			return err
		}
		d.logger.Warn().Err(damage).Msg("all records of the damaged table are readable; rewriting the table")
	}
	var keys []Range
	for _, l := range walk.Lost {
		keys = append(keys, Range{l.Lo, l.Hi})
	}
	if level == valueLevel {
		c.edit.Marks, err = d.markValues(s.version.levels[:], valueLoss{t.Table, newRangeList(keys), c.added[0]})
	} else {
		for _, r := range keys {
			c.edit.Marks = append(c.edit.Marks, d.newMark(r.Lo, r.Hi, t.MaxSeq))
		}
	}
	if err == nil {
		err = d.checkDisk(d.salvager.unreadable())
	}
	if err == nil {
		err = d.quarantineTable(t.Number)
	}
	if err != nil {
		d.dropTables(c.added)
		return err
	}
	if err := d.apply(c); err != nil {
		return err
	}
	d.reportDamage(t.Number, damage, c.edit.Marks)
	return nil
}

// reportDamage logs, counts and reports the records that a table has lost.
func (d *DB) reportDamage(table uint64, cause *CorruptError, marks []manifest.Mark) {
	const lost = "records are lost to damage; reads of these keys are left to other replicas until they are refilled"
	d.salvager.tables.Add(1)
	d.salvager.ranges.Add(int64(len(marks)))
	damage := Damage{Err: cause}
	for _, m := range marks {
		if m.IsValue() {
			damage.Values++
		} else {
			damage.Lost = append(damage.Lost, Range{m.Lo, m.Hi})
			d.logger.Error().Uint64("table", table).Hex("from", m.Lo).Hex("to", m.Hi).Msg(lost)
		}
	}
	if damage.Values > 0 {
		d.logger.Error().Uint64("table", table).Int("values", damage.Values).Msg(lost)
	}
	if d.options.OnDamage != nil {
		d.options.OnDamage(damage)
	}
}
