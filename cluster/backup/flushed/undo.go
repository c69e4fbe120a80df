package flushed

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"kvstore/cluster/replica/datadir"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// The directories of Undo, within the data directory.
const (
	// replacedPrefix and the time of an undo name the data that it has replaced.
	replacedPrefix = "replaced-"
	// newName has the restored files until the old ones have moved, and oldName collects those.
	newName, oldName = "undo.tmp", replacedPrefix + "tmp"
)

// IsWithin reports whether a path names a checkpoint of the data directory dir.
func IsWithin(path, dir string) bool {
	parent, err := filepath.Abs(filepath.Dir(filepath.Clean(path)))
	dir, errDir := filepath.Abs(dir)
	return errors.Join(err, errDir) == nil && parent == dir && strings.HasPrefix(filepath.Base(path), prefix)
}

// Undo replaces the data of a stopped node by what restore writes to an empty directory. It works within dir, which
// may be a mount point. It returns the directory with the former data. The checkpoints stay.
//
// No node starts on dir between the first change and the last. An interrupted call can be repeated.
func Undo(fsys vfs.FS, dir string, now time.Time, restore func(to string) error) (replaced string, err error) {
	lock, err := fsys.Lock(filepath.Join(dir, storage.LockName))
	if err != nil {
		return "", fmt.Errorf("stop the node first: %w", err)
	}
	defer lock.Close()
	data := datadir.Dir{FS: fsys, Path: dir}
	fresh, old := filepath.Join(dir, newName), filepath.Join(dir, oldName)
	replaced = filepath.Join(dir, replacedPrefix+now.UTC().Format(timeLayout))
	// An interrupted call may have brought some restored files into place. They count as old ones.
	steps := []func() error{
		func() error { return removeAll(fsys, fresh) },
		func() error { return restore(fresh) },
		data.BeginRestore,
		func() error { return moveData(fsys, dir, old) },
		func() error { return fsys.Rename(old, replaced) },
		func() error { return moveData(fsys, fresh, dir) },
		func() error { return removeAll(fsys, fresh) },
		data.EndRestore,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return "", err
		}
	}
	return replaced, nil
}

// moveData moves the files of a node to another directory, and makes that durable.
func moveData(fsys vfs.FS, from, to string) error {
	names, err := fsys.List(from)
	if err == nil {
		err = fsys.MkdirAll(to)
	}
	for _, name := range names {
		if err == nil && isData(name) {
			err = fsys.Rename(filepath.Join(from, name), filepath.Join(to, name))
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(to), fsys.SyncDir(from))
}

// isData reports whether an entry of a data directory belongs to the node's present data.
func isData(name string) bool {
	switch name {
	case newName, storage.LockName, datadir.RestoringName, "lost+found":
		return false
	}
	return !strings.HasPrefix(name, prefix) && !strings.HasPrefix(name, replacedPrefix)
}

// dropReplaced removes the data that undos have replaced.
func dropReplaced(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	for _, name := range names {
		if strings.HasPrefix(name, replacedPrefix) {
			err = errors.Join(err, removeAll(fsys, filepath.Join(dir, name)))
		}
	}
	return err
}

// removeAll removes a file, or a directory with all that it has. Neither need exist.
func removeAll(fsys vfs.FS, path string) error {
	if err := fsys.Remove(path); err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	names, err := fsys.List(path)
	for _, name := range names {
		err = errors.Join(err, removeAll(fsys, filepath.Join(path, name)))
	}
	return errors.Join(err, fsys.Remove(path))
}
