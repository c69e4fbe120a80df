package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"kvstore/storage/corrupt"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// A read error that lasts is damage, like a wrong checksum. But a device that has failed as a whole may come back with
// all its data. So a block is given up only if it fails while the device itself answers another read.

const (
	// deviceRest is the time after which a read error counts as lasting, if it occurs again.
	deviceRest = time.Second
	// maxSilent is the number of tables that fail at both ends, above which the disk has failed. A volume may have lost
	// one of its devices, while another one answers the probe.
	maxSilent = 4
)

// asDamage returns the damage that an error reports: a *CorruptError, or a failed read of a file.
func asDamage(err error) (*CorruptError, bool) {
	if damage, ok := errors.AsType[*CorruptError](err); ok {
		return damage, true
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok && e.Op == "read" && vfs.IsUnreadable(e) {
		return corrupt.Unreadable(e.Path, 0, e), true
	}
	return nil, false
}

// plainReadError returns the system's error for an unreadable table that is not in the tree yet. It has lost nothing.
func plainReadError(err error) error {
	if damage, ok := errors.AsType[*CorruptError](err); ok && damage.Cause != nil {
		return fmt.Errorf("read the new table %s: %w", damage.File, damage.Cause)
	}
	return err
}

// awaitDevice waits for deviceRest. It returns false if the engine closes.
func (d *DB) awaitDevice() bool {
	select {
	case <-time.After(deviceRest):
		return true
	case <-d.quit:
		return false
	}
}

// unreadable returns the tables whose damage is a read error.
func unreadable(damaged map[uint64]*CorruptError) (numbers []uint64) {
	for n, damage := range damaged {
		if damage.Cause != nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// probeDevice returns vfs.ErrDiskFailed unless the device answers a read.
func (d *DB) probeDevice() error { return vfs.ProbeDevice(d.fs, d.name(manifest.CurrentName)) }

// checkDisk returns vfs.ErrDiskFailed if the whole disk is the reason why some tables are unreadable.
func (d *DB) checkDisk(unreadable []uint64) error {
	if len(unreadable) == 0 {
		return nil
	}
	if err := d.probeDevice(); err != nil || len(unreadable) <= maxSilent {
		return err
	}
	silent := 0
	for _, n := range unreadable {
		if d.isSilent(n) {
			silent++
		}
		if silent > maxSilent {
			return fmt.Errorf("%w: %d tables cannot be read", vfs.ErrDiskFailed, len(unreadable))
		}
	}
	return nil
}

// isSilent reports whether the device yields neither the first nor the last byte of a table. One bad sector cannot
// cause that.
func (d *DB) isSilent(number uint64) bool {
	f, err := d.fs.Open(d.name(tableName(number)))
	if err != nil {
		return true
	}
	defer f.Close()
	vfs.Uncache(f)
	fails := func(offset int64) bool {
		_, err := f.ReadAt(make([]byte, 1), offset)
		return err != nil
	}
	size, err := f.Size()
	return err != nil || fails(0) && fails(size-1)
}
