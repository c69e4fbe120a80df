package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"kvstore/storage/vfs"
)

// chunk is the size of one read, after which a paced read pauses.
const chunk = 1 << 20

// Sum returns the files of dir with their checksums, except the lock file of a Claim. It pauses as
// long as it reads, so that other users of the disk get at least half of it. Progress, if not nil,
// is called with the number of bytes read. check is called after each file.
func Sum(ctx context.Context, fsys vfs.FS, dir string, progress func(n int64), check func(File) error) ([]File, error) {
	files, err := List(fsys, dir)
	for i := 0; err == nil && i < len(files); i++ {
		began := time.Now()
		err = files[i].Compute(fsys, dir, func(n int) error {
			if progress != nil {
				progress(int64(n))
			}
			time.Sleep(time.Since(began))
			began = time.Now()
			return ctx.Err()
		})
		if err == nil {
			err = check(files[i])
		}
	}
	return files, err
}

// List returns the files of dir without checksums, except the lock file of a Claim.
func List(fsys vfs.FS, dir string) (files []File, err error) {
	names, err := list(fsys, dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		info, err := fsys.Stat(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		files = append(files, File{Name: name, Size: info.Size})
	}
	return files, nil
}

// Compute reads the file in dir, and sets its size and its checksum. after is as in Metered.
func (f *File) Compute(fsys vfs.FS, dir string, after func(n int) error) error {
	source, err := fsys.Open(filepath.Join(dir, f.Name))
	if err != nil {
		return err
	}
	defer source.Close()
	digest := xxhash.New()
	size, err := io.CopyBuffer(digest, Metered(source, after), make([]byte, min(f.Size+1, chunk)))
	if err != nil {
		return fmt.Errorf("read %s: %w", filepath.Join(dir, f.Name), err)
	}
	f.Size, f.Sum = size, sumText(digest)
	return nil
}

// Copy copies the files of a backup to a directory, syncs them, and verifies their checksums. It
// stops at the first missing or damaged file. It links the tables from before a flush if it can, because
// their disk may have no room for a copy. check is as in Source.Extract.
func Copy(ctx context.Context, fsys vfs.FS, m *Manifest, from, to string, check func(File) error) error {
	rest := &Manifest{Files: slices.DeleteFunc(slices.Clone(m.Files), func(f File) bool {
		if m.Flush == nil || !f.IsTable() {
			return false
		}
		info, err := fsys.Stat(filepath.Join(from, f.Name))
		return err == nil && info.Size == f.Size && fsys.Link(filepath.Join(from, f.Name), filepath.Join(to, f.Name)) == nil
	})}
	return Directory(fsys, rest, from).Extract(ctx, fsys, rest, to, check)
}

// listOwn lists a directory without the one that a new file system has in its root.
func listOwn(fsys vfs.FS, dir string) ([]string, error) {
	names, err := fsys.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return name == "lost+found" }), err
}

// Empty returns nil if a directory is absent or empty.
func Empty(fsys vfs.FS, dir string) error {
	names, err := listOwn(fsys, dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case len(names) > 0:
		return notEmpty(dir, names)
	}
	return nil
}

func notEmpty(dir string, names []string) error {
	return fmt.Errorf("%s is not empty: it has %s; name a directory that is new or empty", dir, names[0])
}

// Discard removes the files of a directory, and the directory itself unless it existed before.
func Discard(fsys vfs.FS, dir string, existed bool) error {
	names, err := listOwn(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		err = errors.Join(err, fsys.Remove(filepath.Join(dir, name)))
	}
	if !existed {
		err = errors.Join(err, fsys.Remove(dir))
	}
	return err
}
