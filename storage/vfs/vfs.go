// Package vfs is the file system interface of the engine. All durable data goes through FS and
// File. The same engine therefore runs on the operating system (OS), on a simulated disk that loses
// power (Mem), and with injected errors (Faulty).
//
// The contract is the minimum that POSIX file systems guarantee:
//
//   - Written bytes survive the death of the process at once. They survive a loss of power only
//     after File.Sync.
//   - A created, renamed, linked or removed name survives a loss of power only after FS.SyncDir of
//     its directory.
//   - Unsynced bytes may survive a loss of power in part: each sector may be old, new, or zero.
//   - Rename replaces the target atomically. Removing or renaming a file does not affect its open
//     handles.
//
// All methods may be called concurrently, including those of one File. Read and Write are the
// exception: they share the handle's position and must not be called concurrently.
package vfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
)

// SectorSize is the smallest unit that a device writes whole or not at all.
const SectorSize = 512

// FS is a file system. Names are paths as in package filepath. Errors wrap fs.ErrNotExist and
// fs.ErrExist where these apply, and the system's error otherwise; errors.go classifies them.
type FS interface {
	// Create creates an empty file, or truncates an existing one, for reading and writing.
	Create(name string) (File, error)
	// Open opens a file for reading.
	Open(name string) (File, error)
	// OpenAppend opens a file for reading and writing, creates it if it does not exist, and makes
	// Write append.
	OpenAppend(name string) (File, error)
	// Remove removes a file or an empty directory.
	Remove(name string) error
	Rename(from, to string) error
	// Link gives the file a second name. It fails with fs.ErrExist if the new name exists.
	Link(from, to string) error
	// MkdirAll creates a directory and its parents.
	MkdirAll(dir string) error
	// List returns the sorted names in a directory, without their path.
	List(dir string) ([]string, error)
	Stat(name string) (Info, error)
	// SyncDir makes the names in a directory durable.
	SyncDir(dir string) error
	// OpenDir opens a directory for a later sync. That sync then needs no new file descriptor,
	// which may not be available by then.
	OpenDir(dir string) (Dir, error)
	// Lock locks a file exclusively between processes, and creates it if it does not exist. The
	// lock lasts until the returned Closer is closed or the process ends. If the lock is held, Lock
	// returns a *LockedError without waiting.
	Lock(name string) (io.Closer, error)
	// Free returns the number of bytes available to this user on the file system that holds path.
	Free(path string) (int64, error)
}

// File is an open file.
type File interface {
	io.Reader
	io.ReaderAt
	io.Writer
	io.WriterAt
	io.Closer
	// Sync makes the file's content and size durable (fdatasync). Its error is a *SyncError.
	Sync() error
	// Truncate sets the file's size.
	Truncate(size int64) error
	// Preallocate reserves disk space for the first size bytes without changing the file's size. It
	// returns an error if the disk is full, and nil if the file system does not support it.
	Preallocate(size int64) error
	Size() (int64, error)
}

// Dir is an open directory.
type Dir interface {
	// Sync is FS.SyncDir of the directory. Its error is a *SyncError.
	Sync() error
	io.Closer
}

// StartWriteback asks the system to start writing a part of the file to the disk. A later Sync then
// has little left to write and does not delay the syncs of other files. It is only a hint, and does
// nothing on systems without such a call.
func StartWriteback(f File, offset, length int64) {
	if w, ok := f.(interface{ startWriteback(offset, length int64) }); ok {
		w.startWriteback(offset, length)
	}
}

// AwaitWriteback waits until the disk has taken what StartWriteback has sent to it. That makes nothing durable. An
// error is a *SyncError, which a later Sync does not report again. A File may do this by a method of the same name.
func AwaitWriteback(f File) error {
	if w, ok := f.(interface{ AwaitWriteback() error }); ok {
		return w.AwaitWriteback()
	}
	return nil
}

// ReadResident fills p with the bytes at offset if all of them are in the page cache, so that the
// caller never waits for the disk. It returns false if they are not, if the system has no such
// call, and after any error; ReadAt reports the error.
func ReadResident(f io.ReaderAt, p []byte, offset int64) bool {
	r, ok := f.(interface {
		ReadResident(p []byte, offset int64) bool
	})
	return ok && r.ReadResident(p, offset)
}

// Uncache asks the system to drop a file from the page cache. It is only a hint, and loses no write. A File may
// do this by a method of the same name.
func Uncache(f io.ReaderAt) {
	if u, ok := f.(interface{ Uncache() }); ok {
		u.Uncache()
	}
}

// Preload asks the system to read a part of a file into the page cache, and no more than that. It is only a hint,
// and does not wait for the data. A File may do this by a method of the same name.
func Preload(f io.ReaderAt, offset, length int64) {
	if p, ok := f.(interface{ Preload(offset, length int64) }); ok {
		p.Preload(offset, length)
	}
}

// Drop is Uncache for the pages that have a part of a file. A File may do this by a method of the same name.
func Drop(f io.ReaderAt, offset, length int64) {
	if d, ok := f.(interface{ Drop(offset, length int64) }); ok {
		d.Drop(offset, length)
	}
}

// SetRandom tells the system whether to read no more of a file than each read asks for. It is only a hint. A File may
// do this by a method of the same name.
func SetRandom(f io.ReaderAt, isRandom bool) {
	if r, ok := f.(interface{ SetRandom(bool) }); ok {
		r.SetRandom(isRandom)
	}
}

// ReadAhead is Preload for a file of a Pool in which the system does not read ahead; see Pool.SetRandom.
func ReadAhead(f io.ReaderAt, offset, length int64) {
	if p, ok := f.(*PooledFile); ok && p.pool.isRandom.Load() {
		p.Preload(offset, length)
	}
}

// Info describes a file or directory.
type Info struct {
	Size int64
	Dir  bool
	// Shared reports that a file has another name too, so removing this one frees no space.
	Shared bool
}

// Exists reports whether name exists.
func Exists(fsys FS, name string) (bool, error) {
	_, err := fsys.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// ReadFile returns the whole content of a file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(f, 0, size), data); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return data, nil
}

// WriteFile replaces a file's content atomically and durably: after a crash the file has either the
// old content or the new. A shortage (IsShortage) leaves the old content, because WriteFile opens
// the directory before it changes anything.
func WriteFile(fsys FS, name string, data []byte) error {
	dir, err := fsys.OpenDir(filepath.Dir(name))
	if err != nil {
		return err
	}
	err = replaceFile(fsys, name, data)
	if err == nil {
		err = dir.Sync()
	}
	if closed := dir.Close(); err == nil {
		err = closed
	}
	return err
}

// replaceFile is WriteFile without the sync of the directory.
func replaceFile(fsys FS, name string, data []byte) error {
	temporary := name + ".tmp"
	f, err := fsys.Create(temporary)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err == nil {
		err = fsys.Rename(temporary, name)
	}
	if err != nil {
		// An error of this removal is ignored: the first error matters more than a leftover file.
		_ = fsys.Remove(temporary)
	}
	return err
}

// copyStep is the number of bytes that LinkOrCopy copies between two checks of its context.
const copyStep = 4 << 20

// LinkOrCopy gives the file a second name. If the file system does not support links, it makes a
// durable copy. If ctx ends during the copy, an incomplete file remains.
func LinkOrCopy(ctx context.Context, fsys FS, from, to string) error {
	err := fsys.Link(from, to)
	if err == nil || errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) {
		return err
	}
	source, err := fsys.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := fsys.Create(to)
	if err != nil {
		return err
	}
	for err == nil {
		if err = ctx.Err(); err == nil {
			_, err = io.CopyN(target, source, copyStep)
		}
	}
	if err == io.EOF {
		err = target.Sync()
	}
	if closed := target.Close(); err == nil {
		err = closed
	}
	return err
}
