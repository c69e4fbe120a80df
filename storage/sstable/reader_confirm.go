package sstable

import (
	"errors"
	"io"
	"io/fs"

	"kvstore/storage/vfs"
)

// isUnreadable reports whether the error of a read says that these bytes are lost.
func isUnreadable(err error) bool {
	return (vfs.IsUnreadable(err) || errors.Is(err, fs.ErrNotExist)) && !errors.Is(err, vfs.ErrDiskFailed)
}

// confirming is a file whose read errors are evidence of a loss. It repeats a failed read between two probes of the
// device, and returns the error of a probe that fails. So an outage cannot pass for a bad sector, whenever it begins
// or ends.
type confirming struct {
	io.ReaderAt
	probe func() error
}

// ReadAt implements io.ReaderAt.
func (f confirming) ReadAt(p []byte, offset int64) (n int, err error) {
	for range 2 {
		if n, err = f.ReaderAt.ReadAt(p, offset); !isUnreadable(err) {
			break
		}
		if err := f.probe(); err != nil {
			return 0, err
		}
	}
	return n, err
}
