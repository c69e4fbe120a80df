package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// CheckpointThen creates an independent engine in dir with the current content, while writes continue.
// dir must be absent or empty, except for lost+found and a LOCK file of the caller. It flushes
// the memtable and links the tables, so it takes no space until the originals are replaced. If the
// file system does not support links, it copies them. After an error, or if ctx ends, dir may hold
// files but no CURRENT.
// It calls fixed as soon as no later write can be part of the result.
func (d *DB) CheckpointThen(ctx context.Context, dir string, fixed func()) error {
	if err := d.checkpoint(ctx, dir, fixed); err != nil {
		return fmt.Errorf("checkpoint to %s: %w", dir, err)
	}
	return nil
}

func (d *DB) checkpoint(ctx context.Context, dir string, fixed func()) error {
	if err := d.prepareCheckpoint(dir); err != nil {
		return err
	}
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	// From here on no table file is removed, whatever compactions do.
	d.cleaner.holdFiles()
	defer d.cleaner.releaseFiles()
	var sum *manifest.State
	for whole := false; !whole; {
		if err := d.Flush(); err != nil {
			return err
		}
		sum, whole = d.manifestState()
	}
	fixed()
	return d.writeCheckpoint(dir, sum, func(from, to string) error { return vfs.LinkOrCopy(ctx, d.fs, from, to) })
}

// prepareCheckpoint makes the directory of a checkpoint, and checks that it is empty.
func (d *DB) prepareCheckpoint(dir string) error {
	if err := d.fs.MkdirAll(dir); err != nil {
		return err
	}
	names, err := d.fs.List(dir)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(names, func(name string) bool { return name != lockName && name != "lost+found" }) {
		return &fs.PathError{Op: "checkpoint", Path: dir, Err: fs.ErrExist}
	}
	return nil
}

// writeCheckpoint brings the tables of a state to dir, and writes their manifest. The caller holds the files.
func (d *DB) writeCheckpoint(dir string, sum *manifest.State, bring func(from, to string) error) error {
	d.noteLinks(sum.Tables)
	for _, t := range sum.Tables {
		from, to := d.name(tableName(t.Number)), filepath.Join(dir, tableName(t.Number))
		if err := bring(from, to); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	l, err := manifest.Create(d.fs, dir, sum.Next, sum)
	if err != nil {
		return err
	}
	if err := l.Close(); err != nil {
		return err
	}
	// The name of dir is durable only after a sync of its parent.
	return d.fs.SyncDir(filepath.Dir(filepath.Clean(dir)))
}

// manifestState returns a copy of the manifest's state that needs no log. whole reports whether the
// tables alone are a consistent state.
func (d *DB) manifestState() (sum *manifest.State, whole bool) {
	d.tree.mu.lock()
	defer d.tree.mu.unlock()
	return d.manifestStateHeld()
}

// manifestStateHeld is manifestState for a caller that holds the tree's mutex.
func (d *DB) manifestStateHeld() (sum *manifest.State, whole bool) {
	sum = manifest.NewState()
	e := d.tree.state.Edit()
	e.Log = 0
	e.Next = d.nextFile.Load()
	if err := sum.Apply(e); err != nil {
		// State.Edit always produces a valid edit for an empty state.
		panic(err)
	}
	return sum, sum.Flushed >= d.tree.consistentAt
}
