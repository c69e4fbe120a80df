package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"syscall"
	"time"

	"kvstore/storage/internal/compaction"
)

// errNoSpace is the error of background work that would take the last disk space from writers.
var errNoSpace = fmt.Errorf("not enough disk space would remain: %w", syscall.ENOSPC)

// freeSpace returns the free disk space, or the maximum if it is unknown.
func (d *DB) freeSpace() int64 {
	free, err := d.fs.Free(d.dir)
	if err != nil {
		return math.MaxInt64
	}
	return free
}

// lowOnSpace reports whether the disk is nearly full: the free space is less than four memtables,
// or less than an eighth of the tables' size.
func (d *DB) lowOnSpace(s *readState) bool { return d.freeSpace() < d.lowSpace(s.version) }

// lowSpace returns the free space below which the disk is nearly full.
func (d *DB) lowSpace(v *version) int64 {
	const memtables = 4
	return max(memtables*d.options.MemtableSize, v.size/lowShare)
}

// lowShare divides the size of the tables in lowSpace.
const lowShare = 8

// nextFlushSize returns the space that the flush of the oldest immutable memtable may need. Without
// it writes would be refused again at once.
func (d *DB) nextFlushSize() int64 {
	s := d.state.Load()
	if s == nil || len(s.immutable) == 0 {
		return 0
	}
	return s.immutable[len(s.immutable)-1].table.Bytes() + d.carrySize()
}

// minFreeSpace returns the space that reclaiming must leave on the disk, for its manifest edits.
func (d *DB) minFreeSpace() int64 { return min(openSpace, d.options.MemtableSize/16) }

// baseSize returns the target size of the first level below 0. A larger one saves a level, and so a rewrite
// of each byte. But a merge of level 0 needs as much free space.
func (d *DB) baseSize(v *version) int64 {
	const freeShare = 8
	o := &d.options
	size := slices.Max(v.weights[1:]) / int64(o.LevelRatio)
	if o.maxLevelSize <= o.LevelSize {
		return o.LevelSize
	}
	most := max(min(o.maxLevelSize, d.freeSpace()/freeShare), o.LevelSize)
	for size > most {
		size /= int64(o.LevelRatio)
	}
	return max(min(2*size, most), most/2, o.LevelSize)
}

// tableSize returns the size of new tables in a level of some bytes. A full disk must be able to rewrite
// each table with the reclaimer's part of the reserve.
func (d *DB) tableSize(level int64) int64 {
	const leastTables = 8
	size := min(level/leastTables, d.options.maxTableSize)
	if reserve := d.reserve.reclaiming.size; reserve > 0 {
		size = min(size, reserve*2/3)
	}
	return max(size, d.options.TableSize)
}

// smallTableCutter returns a cutter for tables that are small enough to be rewritten with the
// reclaimer's part of the reserve. A flush adds at most three such tables to level 0, because a
// read searches all tables of level 0.
func (d *DB) smallTableCutter() compaction.Cutter {
	return compaction.NewCutter(&compaction.Plan{}, max(d.options.TableSize, d.options.MemtableSize/2))
}

// mergeMargin returns the space that a merge must leave free before it begins a table. While it writes that
// table, a flush may write one too, and writers may fill the logs of all memtables.
func (d *DB) mergeMargin() int64 {
	logs := int64(d.options.MaxImmutable+1) * d.options.MemtableSize
	return d.options.TableSize + d.options.MemtableSize + logs
}

// mergeBackoff prevents repeated merges while the disk has no space for their output. A nil backoff
// does nothing.
type mergeBackoff struct {
	// size is the size of the merge that found no space, and free the free space at its start.
	size, free int64
	// until is the time of the next attempt despite the backoff, or zero for none. It is needed for
	// a quota, which the reported free space may not include.
	until time.Time
}

// quotaRetry is the pause after a merge ran out of space although the file system had reported
// enough.
const quotaRetry = 10 * time.Minute

// noteNoSpace starts the backoff after a merge found no space.
func (c *compactor) noteNoSpace(size, free int64, err error) {
	s := mergeBackoff{size: size, free: free}
	if !errors.Is(err, errNoSpace) {
		s.until = time.Now().Add(quotaRetry)
	}
	c.backoff.Store(&s)
}

// fitsOnDisk reports whether to start a merge of the given size. After a failed one, the merge must
// be smaller by an eighth, or the free space larger by an eighth.
func (d *DB) fitsOnDisk(size int64) bool {
	s := d.compactor.backoff.Load()
	if s == nil || !s.until.IsZero() && !time.Now().Before(s.until) {
		return true
	}
	free := d.freeSpace()
	return free >= size+d.mergeMargin() || size <= s.size-s.size/8 || free > s.free+s.free/8
}

// A flush waits for space for at most spaceWithin, and looks at the disk each spaceEvery.
const spaceWithin, spaceEvery = 2 * time.Second, 2 * time.Millisecond

// awaitSpace holds a flush back while the disk is nearly full and space is about to come back. Backpressure
// then slows the writers. Otherwise they could outrun the reclaimer, or fill the disk together with a merge,
// and be refused.
func (d *DB) awaitSpace() {
	isShort := func() bool { return d.freeSpace() < d.mergeMargin() && d.logError() == nil && !d.closing() }
	if !isShort() || d.awaitDurable(d.visible.Load()) != nil { // only durable writes make records obsolete
		return
	}
	r := &d.reclaimer
	round := r.rounds.Load()
	r.notify()
	for began := time.Now(); isShort() && time.Since(began) < spaceWithin; time.Sleep(spaceEvery) {
		if r.fruitless.Load() <= round {
			r.notify()
		} else if !d.compactor.isRunning() && d.cleaner.isDone() {
			return
		}
	}
}
