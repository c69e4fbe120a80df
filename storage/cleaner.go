package storage

import (
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/memtable"
	"kvstore/storage/vfs"
)

// cleaner removes obsolete files, frees memory, and retries writes on a full disk, so that neither
// readers nor writers wait for this work.
type cleaner struct {
	signal
	mu sync.Mutex
	// tables holds the tables that no version uses any more, and files the names to be removed.
	// Both are guarded by mu.
	tables []*table
	files  []string
	// memtables holds the memtables that no read state uses any more. It is guarded by mu.
	memtables []*memtable.Table
	// holds counts the running checkpoints. No file is removed meanwhile. It is guarded by mu.
	holds int
	// sweeping is set while files are being removed.
	sweeping atomic.Bool
	// dropPending reports that a range deletion waits for a flush before it can free much space.
	dropPending atomic.Bool
}

// retryInterval is the time between attempts on a full disk and after a shortage.
const retryInterval = time.Second

// discardTable closes a table that no version uses, and removes its file if it is obsolete. It may
// be called under DB.mu.
func (k *cleaner) discardTable(t *table) {
	k.mu.Lock()
	k.tables = append(k.tables, t)
	k.mu.Unlock()
	k.notify()
}

// discardMemtable frees a memtable that no read state uses. It may be called under DB.mu.
func (k *cleaner) discardMemtable(t *memtable.Table) {
	k.mu.Lock()
	k.memtables = append(k.memtables, t)
	k.mu.Unlock()
	k.notify()
}

// freeMemtables frees the discarded memtables.
func (k *cleaner) freeMemtables() {
	k.mu.Lock()
	memtables := k.memtables
	k.memtables = nil
	k.mu.Unlock()
	for _, t := range memtables {
		t.Free()
	}
}

// remove removes files that are no longer needed.
func (k *cleaner) remove(names ...string) {
	k.mu.Lock()
	k.files = append(k.files, names...)
	k.mu.Unlock()
	k.notify()
}

// holdFiles delays the removal of files until releaseFiles.
func (k *cleaner) holdFiles() {
	k.mu.Lock()
	k.holds++
	k.mu.Unlock()
}

func (k *cleaner) releaseFiles() {
	k.mu.Lock()
	k.holds--
	k.mu.Unlock()
	k.notify()
}

// runCleaner is the cleaner's goroutine.
func (d *DB) runCleaner() {
	retry := time.NewTimer(retryInterval)
	defer retry.Stop()
	// waiting reports that the timer runs. Notifications do not change the rate of the attempts on
	// a full disk.
	waiting := true
	reserved := false
	for {
		if !reserved && d.logError() == nil {
			err := d.ensureReserve()
			reserved = !vfs.IsShortage(err) // after a shortage the next notification tries again
			if err != nil {
				d.logger.Warn().Err(err).Msg("cannot allocate the disk reserve")
			}
		}
		d.cleaner.sweep(d)
		d.releaseForDeletions()
		d.lendToReclaimer()
		d.flushForDrop()
		if !waiting && (d.isFull() || d.hasShortage()) {
			retry.Reset(retryInterval)
			waiting = true
			d.reclaimer.notify()
		}
		select {
		case <-d.cleaner.c:
		case <-retry.C:
			waiting = false
			d.retryFullDisk()
			d.retryShortage()
		case <-d.quit:
			return
		}
	}
}

func (d *DB) isFull() bool { return errors.Is(d.logError(), ErrFull) }

// probeSize is the space that a full disk must have again before writes are accepted.
const probeSize = 1 << 20

// retryFullDisk accepts writes again if the disk takes the backlog and has some space left.
func (d *DB) retryFullDisk() {
	if !d.isFull() {
		return
	}
	if err := d.probe(probeSize + d.missingReserve() + d.nextFlushSize()); err != nil {
		d.retryUrgent()
		d.logger.Debug().Err(err).Msg("the disk is still full")
		return
	}
	d.log.mu.lock()
	err := d.writePending()
	d.log.mu.unlock()
	if err == nil {
		err = d.ensureReserve()
	}
	if err != nil {
		return
	}
	d.mu.Lock()
	if errors.Is(d.refused, ErrFull) {
		d.refused = nil
		d.reserve.urgentAllowed.Store(false)
		d.reserve.borrowed.Store(0)
		d.logger.Info().Msg("the disk has room again, writes are taken")
	}
	d.stallCond.Broadcast()
	d.mu.Unlock()
	d.preparer.notify()
	d.flusher.notify()
	d.compactor.notify()
}

// probe checks whether a file of the given size can be created. If the file system reports too
// little space, probe does not try, because the attempt would briefly take the last space from
// others.
func (d *DB) probe(size int64) error {
	if d.freeSpace() < size {
		return errNoSpace
	}
	name := d.name("PROBE.tmp")
	f, err := d.fs.Create(name)
	if err != nil {
		return err
	}
	err = f.Preallocate(size)
	if closed := f.Close(); err == nil {
		err = closed
	}
	if removed := d.fs.Remove(name); err == nil {
		err = removed
	}
	return err
}

// isDone reports whether no file is about to be removed.
func (k *cleaner) isDone() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.sweeping.Load() && (k.holds > 0 || len(k.tables)+len(k.files) == 0)
}

// sweep closes discarded tables and removes files.
func (k *cleaner) sweep(d *DB) {
	k.sweeping.Store(true)
	defer k.sweeping.Store(false)
	k.freeMemtables()
	k.mu.Lock()
	tables, files := k.tables, k.files
	k.tables, k.files = nil, nil
	if k.holds > 0 {
		tables, files, k.tables, k.files = nil, nil, tables, files
	}
	k.mu.Unlock()
	var obsolete []uint64
	for _, t := range tables {
		if err := t.reader.Close(); err != nil {
			d.logger.Warn().Err(err).Uint64("table", t.Number).Msg("cannot close the table")
		}
		if t.obsolete.Load() {
			obsolete = append(obsolete, t.Number)
			files = append(files, d.name(tableName(t.Number)))
		}
	}
	for i, name := range files {
		pause := func(took time.Duration) bool { return k.pause(d, took, len(files)-i) }
		// A file that cannot be removed only costs space, until the next Open removes it.
		err := vfs.RemoveInSteps(d.fs, name, pause)
		err = ignoreIf(errors.Is(err, fs.ErrNotExist), err)
		if d.options.Jobs.Note("removing files", err); err != nil {
			d.logger.Warn().Err(err).Str("file", name).Msg("cannot remove a file")
		}
	}
	d.cache.EvictFiles(obsolete...)
}

// fewFiles is the backlog up to which the cleaner pauses between the steps of a removal.
const fewFiles = 32

// pause leaves the disk to clients after a step of a removal, and reports whether there is time for that. left is
// the number of files that the sweep still has to remove.
func (k *cleaner) pause(d *DB, took time.Duration, left int) bool {
	k.freeMemtables()
	k.mu.Lock()
	left += len(k.tables) + len(k.files)
	k.mu.Unlock()
	if left > fewFiles || d.closing() {
		return false
	}
	if d.logError() != nil || d.lowOnSpace(d.state.Load()) {
		return false
	}
	time.Sleep(compaction.Pause(took, 1))
	return true
}
