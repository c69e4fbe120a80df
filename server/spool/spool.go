// Package spool keeps results on the disk that are too large for memory: a long reply until its client
// has read it, and the runs of a sort.
//
// A File is a sequence of pages, which are written once. It has no name in its directory, so its space
// comes back when it is closed or the process ends. All files together never take more of the disk
// than they leave free.
//
// A Dir may be used concurrently, a File and a Sorter may not.
package spool

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync"
	"sync/atomic"

	"kvstore/storage/vfs"
)

// A page is stored as
//
//	length 8 | checksum 4 | bytes
const headerSize = 8 + 4

// fileName is the name that a file has for a moment. The next file takes over one that a crash has left.
const fileName = "spool.tmp"

var (
	// ErrNoRoom refuses a page for which the disk has too little free space.
	ErrNoRoom = errors.New("the disk has too little free space for the result")

	errDamaged = errors.New("the disk has damaged the result")
)

// Dir is the place of a node's files. The nil Dir has no room.
type Dir struct {
	fs   vfs.FS
	path string
	used atomic.Int64 // by all open files
	name sync.Mutex   // held while a file has its name
}

// NewDir returns a Dir in a directory that exists.
func NewDir(fs vfs.FS, path string) *Dir { return &Dir{fs: fs, path: path} }

// Create returns an empty file, which must be closed.
func (d *Dir) Create() (*File, error) {
	if d == nil {
		return nil, ErrNoRoom
	}
	d.name.Lock()
	defer d.name.Unlock()
	name := filepath.Join(d.path, fileName)
	f, err := d.fs.Create(name)
	if err != nil {
		return nil, diskError(err)
	}
	if err := d.fs.Remove(name); err != nil {
		return nil, diskError(errors.Join(err, f.Close()))
	}
	return &File{dir: d, file: f}, nil
}

func diskError(err error) error { return fmt.Errorf("the result cannot be kept on the disk: %w", err) }

// File is a sequence of pages. It implements op.Pages.
type File struct {
	dir  *Dir
	file vfs.File // nil after Close
	size int64
	next int64 // the offset of the page that Next returns
}

// Append adds a page. After an error the file can only be closed.
func (f *File) Append(page []byte) error {
	size := int64(headerSize + len(page))
	f.size += size
	used := f.dir.used.Add(size)
	if free, err := f.dir.fs.Free(f.dir.path); err == nil && used > free-size {
		return ErrNoRoom
	}
	header := binary.BigEndian.AppendUint64(make([]byte, 0, headerSize), uint64(len(page)))
	for _, b := range [...][]byte{binary.BigEndian.AppendUint32(header, crc32.ChecksumIEEE(page)), page} {
		if _, err := f.file.Write(b); err != nil {
			return diskError(err)
		}
	}
	return nil
}

// read returns the page at an offset in new memory, and the offset behind it.
func (f *File) read(at int64) (page []byte, next int64, err error) {
	var header [headerSize]byte
	if _, err := f.file.ReadAt(header[:], at); err != nil {
		return nil, 0, diskError(err)
	}
	at += headerSize
	size := binary.BigEndian.Uint64(header[:])
	if size > uint64(f.size-at) {
		return nil, 0, errDamaged
	}
	page = make([]byte, size)
	if _, err := f.file.ReadAt(page, at); err != nil {
		return nil, 0, diskError(err)
	}
	if crc32.ChecksumIEEE(page) != binary.BigEndian.Uint32(header[8:]) {
		return nil, 0, errDamaged
	}
	return page, at + int64(size), nil
}

// Next returns one page after the other. It closes the file with the last one, and after an error.
func (f *File) Next(context.Context) (page []byte, last bool, err error) {
	page, f.next, err = f.read(f.next)
	if last = f.next == f.size; last || err != nil {
		f.Close()
	}
	return page, last, err
}

// Close drops the file. It may be called again, and on nil.
func (f *File) Close() {
	if f != nil && f.file != nil {
		_ = f.file.Close() // nothing in it is needed any more
		f.file = nil
		f.dir.used.Add(-f.size)
	}
}
