package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"

	"kvstore/storage/vfs"
)

const cachedName = "cached"

// markedCache is the page cache of Linux. Its mark is a file of two empty pages, of which only the second is in
// memory. A new mount has neither page, and a program that reads the file brings both. So only the marked cache shows
// that pattern. Every other outcome counts as a loss, which costs a comparison of replicas.
//
// The id of the mount would not do. Linux before 6.8 gives a new mount the old id, and each start of a container gets
// a new one.
type markedCache struct {
	path   string
	locked []byte // the second page, which must not be evicted while the node runs
}

// CacheOf returns the page cache of a directory.
func CacheOf(dir string) PageCache { return &markedCache{path: filepath.Join(dir, cachedName)} }

func (c *markedCache) Lost() bool {
	f, err := os.Open(c.path)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	defer f.Close()
	pages, err := unix.Mmap(int(f.Fd()), 0, 2*os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return true
	}
	defer func() { _ = unix.Munmap(pages) }() // it fails only for a wrong address
	var resident [2]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&pages[0])), uintptr(len(pages)), uintptr(unsafe.Pointer(&resident[0])))
	return errno != 0 || resident[0]&1 != 0 || resident[1]&1 == 0
}

func (c *markedCache) Mark() error {
	if err := c.mark(); err != nil {
		return fmt.Errorf("mark the page cache with %s: %w", c.path, err)
	}
	return nil
}

func (c *markedCache) mark() error {
	f, err := os.OpenFile(c.path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600) // truncating drops both pages
	if err != nil {
		return err
	}
	defer f.Close()
	fd, page := int(f.Fd()), os.Getpagesize()
	if err := errors.Join(f.Truncate(2*int64(page)), f.Sync(), vfs.OS{}.SyncDir(filepath.Dir(c.path))); err != nil {
		return err
	}
	if c.locked, err = unix.Mmap(fd, int64(page), page, unix.PROT_READ, unix.MAP_SHARED); err != nil {
		return err
	}
	// Without this advice the kernel would read the first page too.
	if err := errors.Join(unix.Madvise(c.locked, unix.MADV_RANDOM), unix.Fadvise(fd, 0, 0, unix.FADV_RANDOM)); err != nil {
		return err
	}
	if unix.Mlock(c.locked) != nil { // the limit of locked memory is 0, so the page stays only while there is room
		_, err = f.ReadAt(make([]byte, 1), int64(page))
	}
	return err
}

func (c *markedCache) Close() error {
	if c.locked == nil {
		return nil
	}
	locked := c.locked
	c.locked = nil
	return unix.Munmap(locked)
}
