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
// is called with the number of bytes read.
func Sum(ctx context.Context, fsys vfs.FS, dir string, progress func(n int64)) ([]File, error) {
	names, err := list(fsys, dir)
	if err != nil {
		return nil, err
	}
	var files []File
	for _, name := range names {
		f := File{Name: name}
		if f.Size, f.Sum, err = readFile(ctx, fsys, filepath.Join(dir, name), nil, true, progress); err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// Copy copies the files of a backup to a directory, syncs them, and verifies their checksums. It
// stops at the first missing or damaged file.
func Copy(ctx context.Context, fsys vfs.FS, m *Manifest, from, to string) error {
	for _, f := range m.Files {
		target, err := fsys.Create(filepath.Join(to, f.Name))
		if err != nil {
			return err
		}
		size, sum, err := readFile(ctx, fsys, filepath.Join(from, f.Name), target, false, nil)
		if err == nil {
			err = target.Sync()
		}
		if closed := target.Close(); err == nil {
			err = closed
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("the backup lacks its file %s", f.Name)
		case err != nil:
			return err
		}
		if err := f.verify(size, sum); err != nil {
			return err
		}
	}
	return fsys.SyncDir(to)
}

// readFile reads a file to its end, and writes it to w if that is not nil.
func readFile(ctx context.Context, fsys vfs.FS, name string, w io.Writer, paced bool, progress func(n int64)) (size int64, sum string, err error) {
	source, err := fsys.Open(name)
	if err != nil {
		return 0, "", err
	}
	defer source.Close()
	digest := xxhash.New()
	buffer := make([]byte, chunk)
	for {
		if err := ctx.Err(); err != nil {
			return 0, "", err
		}
		began := time.Now()
		n, err := io.ReadFull(source, buffer)
		_, _ = digest.Write(buffer[:n]) // a hash never returns an error
		size += int64(n)
		if w != nil && n > 0 {
			if _, err := w.Write(buffer[:n]); err != nil {
				return 0, "", err
			}
		}
		if progress != nil {
			progress(int64(n))
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return size, fmt.Sprintf("%016x", digest.Sum64()), nil
		case err != nil:
			return 0, "", fmt.Errorf("read %s: %w", name, err)
		}
		if paced {
			time.Sleep(time.Since(began))
		}
	}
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
