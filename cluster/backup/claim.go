package backup

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"kvstore/storage/vfs"
)

// lockName is the lock file by which a claim owns a directory. It is the engine's own
// (storage.LockName), so that no node opens an incomplete backup.
const lockName = "LOCK"

// Claim is the exclusive right to write a backup to a directory. Two nodes of one machine could be
// given the same directory.
type Claim struct {
	fsys    vfs.FS
	dir     string
	existed bool
	lock    io.Closer
}

// NewClaim creates and claims a directory, which must be absent or empty. Keep or Discard ends the
// claim.
func NewClaim(fsys vfs.FS, dir string) (*Claim, error) {
	if err := Empty(fsys, dir); err != nil {
		return nil, err
	}
	existed, err := vfs.Exists(fsys, dir)
	if err != nil {
		return nil, err
	}
	if err := fsys.MkdirAll(dir); err != nil {
		return nil, err
	}
	c := &Claim{fsys: fsys, dir: dir, existed: existed}
	if c.lock, err = fsys.Lock(c.file()); err != nil {
		if held, ok := errors.AsType[*vfs.LockedError](err); ok {
			return nil, fmt.Errorf("process %d is writing a backup to %s: name another directory", held.PID, dir)
		}
		return nil, err
	}
	// Another process may have written here between the first check and the lock.
	names, err := list(fsys, dir)
	if err == nil && len(names) > 0 {
		err = notEmpty(dir, names)
	}
	if err != nil {
		return nil, errors.Join(err, c.Keep())
	}
	return c, nil
}

func (c *Claim) file() string { return filepath.Join(c.dir, lockName) }

// Keep ends the claim and keeps the files.
func (c *Claim) Keep() error {
	return errors.Join(c.fsys.Remove(c.file()), c.lock.Close())
}

// Discard ends the claim and removes the files, and the directory unless it existed before.
func (c *Claim) Discard() error {
	return errors.Join(Discard(c.fsys, c.dir, c.existed), c.lock.Close())
}

// list returns the sorted files of a directory without the lock file.
func list(fsys vfs.FS, dir string) ([]string, error) {
	names, err := listOwn(fsys, dir)
	names = slices.DeleteFunc(names, func(name string) bool { return name == lockName })
	slices.Sort(names)
	return names, err
}
