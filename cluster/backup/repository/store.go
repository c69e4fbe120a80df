package repository

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kvstore/storage/vfs"
)

// Store holds objects under names with slashes. A listing shows every change that has ended before it.
type Store interface {
	// Put stores size bytes under a name, durably. After an error or a crash the name has its old content,
	// or all of the new one. The error may wrap ErrBeginAgain.
	Put(ctx context.Context, name string, content io.Reader, size int64) error
	// Get reads an object. The error wraps fs.ErrNotExist if there is none, or ErrArchived.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List calls each for all objects below a folder such as "files/". After nil it has left out none.
	List(ctx context.Context, folder string, each func(Object)) error
	// Delete removes an object, which need not exist.
	Delete(ctx context.Context, name string) error
	// Sweep removes what interrupted calls of Put have left below a folder. None may be under way there.
	Sweep(ctx context.Context, folder string) error
}

// Object is an entry of a listing.
type Object struct {
	Name     string
	Size     int64
	Modified time.Time // by the clock of the store
	Tier     Tier
}

// Tier says whether an object can be read at once.
type Tier int

// The tiers. A store may move an object of MayBeArchived to its archive, and its listing does not show that.
const (
	Readable Tier = iota
	MayBeArchived
	Archived
)

var (
	// ErrArchived says that an object cannot be read until the store has brought it back from its archive.
	ErrArchived = errors.New("the store has archived it")
	// ErrBeginAgain says that the store has forgotten a Put that was under way.
	ErrBeginAgain = errors.New("the store has lost the upload")
)

// Dir is a Store in a directory, which must exist. It is never created again, because a directory that has
// vanished is likely a lost mount.
type Dir string

// unfinished ends the name of a file that Put is writing.
const unfinished = ".unfinished"

func (d Dir) path(name string) string { return filepath.Join(string(d), filepath.FromSlash(name)) }

// makeFolder creates the folders of a name below the root.
func (d Dir) makeFolder(name string) error {
	at, folders := string(d), strings.Split(name, "/")
	for _, folder := range folders[:len(folders)-1] {
		err := os.Mkdir(filepath.Join(at, folder), 0o700)
		if err == nil {
			err = vfs.OS{}.SyncDir(at)
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		at = filepath.Join(at, folder)
	}
	return nil
}

// Put implements Store.
func (d Dir) Put(_ context.Context, name string, content io.Reader, size int64) error {
	err := d.makeFolder(name)
	if err == nil {
		err = write(vfs.OS{}, d.path(name), content, size)
	}
	if vfs.IsFull(err) {
		return fmt.Errorf("the disk of %s is full: %w", d, err)
	}
	return err
}

// write replaces a file durably, and at once.
func write(disk vfs.FS, path string, content io.Reader, size int64) error {
	temporary := fmt.Sprintf("%s.%x%s", path, rand.Uint64(), unfinished)
	f, err := disk.Create(temporary)
	if err != nil {
		return err
	}
	if _, err = io.CopyN(f, content, size); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = disk.Rename(temporary, path)
	}
	if err != nil {
		_ = disk.Remove(temporary) // otherwise Sweep removes it
		return err
	}
	return disk.SyncDir(filepath.Dir(path))
}

// Get implements Store.
func (d Dir) Get(_ context.Context, name string) (io.ReadCloser, error) { return os.Open(d.path(name)) }

// List implements Store.
func (d Dir) List(ctx context.Context, folder string, each func(Object)) error {
	return d.walk(ctx, folder, func(o Object) error {
		if !strings.HasSuffix(o.Name, unfinished) {
			each(o)
		}
		return nil
	})
}

func (d Dir) walk(ctx context.Context, folder string, each func(Object) error) error {
	root := os.DirFS(string(d))
	err := fs.WalkDir(root, strings.TrimSuffix(folder, "/"), func(name string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		switch {
		case errors.Is(err, fs.ErrNotExist): // the folder is not made yet, or the file was just deleted
			return nil
		case err != nil:
			return fmt.Errorf("list %s: %w", d, err)
		case info.IsDir():
			return ctx.Err()
		}
		return each(Object{Name: name, Size: info.Size(), Modified: info.ModTime()})
	})
	if err == nil {
		_, err = os.Stat(string(d))
	}
	return err
}

// Delete implements Store.
func (d Dir) Delete(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(d.path(name)))
}

// Sweep implements Store.
func (d Dir) Sweep(ctx context.Context, folder string) error {
	return d.walk(ctx, folder, func(o Object) error {
		if strings.HasSuffix(o.Name, unfinished) {
			return d.Delete(ctx, o.Name)
		}
		return nil
	})
}
