package vfs

import (
	"cmp"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Sync implements File with fdatasync, which needs no journal commit if only timestamps changed.
func (f *osFile) Sync() error {
	for {
		errno := fdatasync(f.Fd())
		if errno == 0 {
			return nil
		}
		if errno != unix.EINTR {
			return &SyncError{&os.PathError{Op: "fdatasync", Path: f.Name(), Err: errno}}
		}
	}
}

// startWriteback implements StartWriteback. An error is ignored, because Sync reports it.
func (f *osFile) startWriteback(offset, length int64) {
	_ = unix.SyncFileRange(int(f.Fd()), offset, length, unix.SYNC_FILE_RANGE_WRITE)
}

// AwaitWriteback implements the function AwaitWriteback.
func (f *osFile) AwaitWriteback() error {
	switch err := unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE); err {
	case nil, unix.ENOSYS, unix.EPERM, unix.EINTR: // a call that has not waited says nothing about the disk
		return nil
	default:
		return &SyncError{&os.PathError{Op: "sync_file_range", Path: f.Name(), Err: err}}
	}
}

// ReadResident implements the function ReadResident. RWF_NOWAIT reads from the page cache only and
// does not wait.
func (f *osFile) ReadResident(p []byte, offset int64) bool {
	n, err := unix.Preadv2(int(f.Fd()), [][]byte{p}, offset, unix.RWF_NOWAIT)
	return err == nil && n == len(p)
}

// Uncache implements the function Uncache.
func (f *osFile) Uncache() {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // a hint
}

// Preload implements the function Preload.
func (f *osFile) Preload(offset, length int64) {
	_ = unix.Fadvise(int(f.Fd()), offset, length, unix.FADV_WILLNEED) // a hint
}

// Drop implements the function Drop. The system would keep the pages at both ends, which the part covers only partly.
func (f *osFile) Drop(offset, length int64) {
	page := int64(os.Getpagesize())
	from, to := offset/page*page, (offset+length+page-1)/page*page
	_ = unix.Fadvise(int(f.Fd()), from, to-from, unix.FADV_DONTNEED) // a hint
}

// SetRandom implements the function SetRandom.
func (f *osFile) SetRandom(isRandom bool) {
	advice := unix.FADV_NORMAL
	if isRandom {
		advice = unix.FADV_RANDOM
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, advice) // a hint
}

// Preallocate implements File with fallocate. It keeps the file size, so that a reader's end of
// file stays the last byte written.
func (f *osFile) Preallocate(size int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size)
		switch {
		case err == nil, errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
			return nil
		case !errors.Is(err, unix.EINTR):
			return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
		}
	}
}

// blockSize returns the unit of the counts of blocks, which is the fragment size. Bsize is only the best size of a
// transfer: a folder that Docker Desktop shares has 1 MiB there, and counts blocks of 4 KiB.
func blockSize(s *unix.Statfs_t) int64 { return int64(cmp.Or(s.Frsize, s.Bsize)) }
