package vfs

import (
	"errors"
	"fmt"
)

// ErrDiskFailed reports that a device fails as a whole. It may come back with all its data.
var ErrDiskFailed = errors.New("the disk has failed")

// ProbeDevice reads the first byte of a durable file from the device, and not from the page cache. It returns
// ErrDiskFailed if that fails for another reason than a shortage.
func ProbeDevice(fsys FS, name string) error {
	f, err := fsys.Open(name)
	if err == nil {
		defer f.Close()
		Uncache(f)
		_, err = f.ReadAt(make([]byte, 1), 0)
	}
	if err == nil || IsShortage(err) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrDiskFailed, err)
}
