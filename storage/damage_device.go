package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"kvstore/storage/corrupt"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// A read error that lasts is damage, like a wrong checksum. But a device that has failed as a whole may come back with
// all its data, so then no table is given up.

const (
	// deviceRest is the time after which a read error counts as lasting, if it occurs again.
	deviceRest = time.Second
	// maxUnreadable is the number of unreadable tables above which the disk has failed. Bad sectors are found one by one.
	maxUnreadable = 4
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

// unreadable returns the number of tables that wait for the salvager because of a read error.
func (h *salvager) unreadable() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, damage := range h.found {
		if damage.Cause != nil {
			n++
		}
	}
	return n
}

var errDiskFailed = errors.New("the disk has failed")

// checkDisk returns an error if the whole disk is the reason why so many tables are unreadable.
func (d *DB) checkDisk(unreadable int) error {
	if unreadable == 0 {
		return nil
	}
	if unreadable > maxUnreadable {
		return fmt.Errorf("%w: %d tables cannot be read", errDiskFailed, unreadable)
	}
	_, err := vfs.ReadFile(d.fs, d.name(manifest.CurrentName))
	if err != nil && !vfs.IsShortage(err) {
		return fmt.Errorf("%w: %w", errDiskFailed, err)
	}
	return err
}
