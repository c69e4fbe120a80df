package restore

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"kvstore/cluster/backup"
	"kvstore/cluster/replica/datadir"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// restoreDirectory is a directory that one process is filling with a backup. It has the mark of
// datadir.Dir.BeginRestore, so no node starts with it, and all its files belong to a restore.
type restoreDirectory struct {
	datadir.Dir
	existed   bool // before this process
	continues bool // an earlier restore has left its files
	lock      io.Closer
}

// takeDirectory takes a directory that is absent, empty, or left by an interrupted restore. Of the files there it
// keeps those that the backup names, and checks that the rest has room.
func takeDirectory(dir datadir.Dir, m *backup.Manifest) (d *restoreDirectory, err error) {
	d = &restoreDirectory{Dir: dir}
	if d.existed, err = vfs.Exists(d.FS, d.Path); err != nil {
		return nil, err
	}
	if d.continues, err = d.isLeftByRestore(); err == nil && !d.continues {
		err = d.mark()
	}
	if err != nil {
		return nil, err
	}
	if d.lock, err = d.FS.Lock(d.name(storage.LockName)); err != nil {
		if held, ok := errors.AsType[*vfs.LockedError](err); ok {
			err = fmt.Errorf("process %d is restoring %s", held.PID, d.Path)
		}
		return nil, err
	}
	if isMarked, err := d.IsRestoring(); err != nil || !isMarked {
		return nil, errors.Join(err, fmt.Errorf("another process has restored %s meanwhile", d.Path), d.lock.Close())
	}
	if err := d.makeRoom(m); err != nil {
		return nil, d.giveUp(err, false)
	}
	return d, nil
}

func (d *restoreDirectory) name(file string) string { return filepath.Join(d.Path, file) }

// isLeftByRestore reports whether all that the directory has is of a restore. An interrupted undo of a flush leaves
// the same mark, but beside the node's own data and its checkpoints. A restore makes no directories.
func (d *restoreDirectory) isLeftByRestore() (bool, error) {
	if isMarked, err := d.IsRestoring(); err != nil || !isMarked {
		return false, err
	}
	names, err := d.FS.List(d.Path)
	return err == nil && !slices.ContainsFunc(names, func(name string) bool {
		info, _ := d.FS.Stat(d.name(name)) // makeRoom reports the error
		return info.Dir && name != "lost+found"
	}), err
}

func (d *restoreDirectory) mark() error {
	if err := backup.Empty(d.FS, d.Path); err != nil {
		return err
	}
	if err := d.FS.MkdirAll(d.Path); err != nil {
		return err
	}
	return d.BeginRestore()
}

func (d *restoreDirectory) makeRoom(m *backup.Manifest) error {
	names, err := d.FS.List(d.Path)
	if err != nil {
		return err
	}
	needed := m.Bytes()
	for _, name := range names {
		info, err := d.FS.Stat(d.name(name))
		switch {
		case err != nil:
			return err
		case info.Dir || name == storage.LockName || name == datadir.RestoringName:
		case slices.ContainsFunc(m.Files, func(f backup.File) bool { return f.Name == name && f.Sum != "" }):
			needed -= info.Size
		default:
			if err := d.FS.Remove(d.name(name)); err != nil {
				return err
			}
		}
	}
	if free, err := d.FS.Free(d.Path); err == nil && free < needed && m.Flush == nil { // its tables are linked
		return fmt.Errorf("the disk of %s has %d bytes free, and the backup takes %d", d.Path, free, needed)
	}
	return nil
}

// finish lets a node start with the directory.
func (d *restoreDirectory) finish() error {
	if err := d.EndRestore(); err != nil {
		return d.giveUp(err, false)
	}
	return errors.Join(d.FS.Remove(d.name(storage.LockName)), d.lock.Close())
}

// giveUp ends a restore that has failed. It removes the files, unless an earlier restore has fetched them, or the
// next one can use them. isRemote is that of backup.Source.
func (d *restoreDirectory) giveUp(err error, isRemote bool) error {
	isFinal := errors.Is(err, backup.ErrDamaged) || storage.IsNewer(err) || vfs.IsFull(err)
	areUseful := isRemote && !isFinal || errors.Is(err, backup.ErrCorrupt)
	if vfs.IsFull(err) {
		err = fmt.Errorf("the disk of %s is full: nothing is restored", d.Path)
	}
	if areUseful || d.continues {
		return errors.Join(err, fmt.Errorf("the files so far stay in %s, and the next restore fetches only the rest", d.Path), d.lock.Close())
	}
	return errors.Join(err, backup.Discard(d.FS, d.Path, d.existed), d.lock.Close())
}
