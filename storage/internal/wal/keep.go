package wal

import (
	"errors"
	"fmt"
	"io"

	"kvstore/storage/corrupt"
	"kvstore/storage/vfs"
)

// Keep makes the intact records of a replayed log durable, and removes a torn tail. The records up
// to the sequence number durable are known to be on the disk.
//
// Keep writes the later records again. After a failed sync the page cache has them, but counts them
// as written, so a sync alone would not bring them to the disk.
func Keep(fsys vfs.FS, name string, durable uint64) error {
	f, err := fsys.OpenAppend(name)
	if err != nil {
		return err
	}
	if err := errors.Join(keep(f, name, durable), f.Close()); err != nil {
		return fmt.Errorf("keep log %s: %w", name, err)
	}
	return nil
}

func keep(f vfs.File, name string, durable uint64) error {
	r, err := newReader(f, name)
	if err != nil {
		return err
	}
	from := r.offset
	for {
		at := r.offset
		record, err := r.Next()
		if err == io.EOF || corrupt.Is(err) {
			break
		}
		if err != nil {
			return err
		}
		if record.First <= durable+1 {
			from = at
		}
	}
	if err := f.Truncate(r.offset); err != nil {
		return err
	}
	// A file system that copies on write may be too full for that. The sync then still writes the dirty pages.
	_, err = io.Copy(io.NewOffsetWriter(f, from), io.NewSectionReader(f, from, r.offset-from))
	if err != nil && !vfs.IsFull(err) {
		return err
	}
	return f.Sync()
}
