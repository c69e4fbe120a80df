package storage

import (
	"errors"
	"io/fs"

	"kvstore/storage/internal/memtable"
	"kvstore/storage/internal/wal"
	"kvstore/storage/vfs"
)

// preparedAhead is the number of rotations for which a log and a memtable are prepared. Syncing a
// new log can occasionally take longer than filling a small memtable.
const preparedAhead = 2

// runPreparer is the goroutine that prepares rotations. While writes are refused it does nothing.
// The cleaner notifies it when a full disk has space again.
func (d *DB) runPreparer() {
	for {
		if err := d.prepareNext(); !d.noteShortage(&d.shortage.preparing, err) && err != nil {
			d.reserve.urgentAllowed.Store(false)
			d.refuse(err)
		}
		// A range deletion may be waiting for the rotation.
		d.cleaner.notify()
		select {
		case <-d.preparer.c:
		case <-d.quit:
			return
		}
	}
}

// prepareNext creates the logs and memtables of the next rotations, as far as they are missing.
func (d *DB) prepareNext() error {
	if err := d.emptySpoiled(); err != nil {
		return err
	}
	for {
		d.mu.Lock()
		forAll := len(d.next) < preparedAhead && d.refused == nil
		forUrgent := len(d.next) == 0 && d.reserve.urgentAllowed.Load()
		d.mu.Unlock()
		if !forAll && !forUrgent {
			return nil
		}
		w, err := d.createLog()
		if err != nil {
			return err
		}
		p := prepared{log: w, table: d.newMemtable()}
		d.mu.Lock()
		d.next = append(d.next, p)
		d.stallCond.Broadcast()
		d.mu.Unlock()
	}
}

// offHeapSize is the memtable size from which the memory is allocated outside the Go heap. The
// garbage collector lets the heap grow to twice the live data, which is mostly memtables. The many
// small memtables of a simulation stay on the heap.
const offHeapSize = 1 << 20

func (d *DB) newMemtable() *memtable.Table {
	size := int(d.options.MemtableSize)
	if size < offHeapSize {
		return memtable.New(size)
	}
	return memtable.NewOffHeap(size, d.pages)
}

// createLog creates a durable, empty log with an unused number. It reserves space for one
// memtable's operations if the disk has it.
func (d *DB) createLog() (*wal.Writer, error) {
	w, err := d.createLogWith(d.options.MemtableSize)
	if vfs.IsFull(err) {
		// The reservation only saves the file system from growing the file. Without it the writes
		// find out how much fits.
		return d.createLogWith(0)
	}
	return w, err
}

func (d *DB) createLogWith(reserve int64) (*wal.Writer, error) {
	number := d.nextFile.Add(1) - 1
	name := d.name(logName(number))
	w, err := wal.Create(d.fs, name, number, reserve)
	if err == nil {
		if err = d.fs.SyncDir(d.dir); err == nil {
			return w, nil
		}
		w.Close()
	}
	if removed := d.fs.Remove(name); removed != nil && !errors.Is(removed, fs.ErrNotExist) {
		d.logger.Warn().Err(removed).Str("file", name).Msg("cannot remove an unfinished log")
	}
	return nil, err
}
