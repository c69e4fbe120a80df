package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/cespare/xxhash/v2"

	"kvstore/storage/vfs"
)

// Sink takes a file of a backup, and reads content to its end. The last read fails if the file is damaged.
// A sink may be called concurrently.
type Sink func(part *Manifest, f File, content io.Reader) error

// Filter chooses files of a source.
type Filter func(part *Manifest, f File) bool

// AllFiles is a Filter.
func AllFiles(*Manifest, File) bool { return true }

// Source is the backups of some nodes with one ring, wherever they are stored.
type Source struct {
	Kind  string // "archive", for messages
	Parts []*Manifest
	// IsRemote says that a read is dear, and may fail for some time.
	IsRemote bool
	// Read passes some files to a sink.
	Read func(ctx context.Context, wanted Filter, sink Sink) error

	progress func(n int64) // may be nil
}

// Part returns the backup of a node.
func (s Source) Part(node string) (*Manifest, error) {
	var names []string
	for _, m := range s.Parts {
		if names = append(names, m.Node); m.Node == node {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the %s has the nodes %s, but not %s: choose one with --node.name=NAME", s.Kind, strings.Join(names, ", "), node)
}

// Extract writes the files of a part to a directory, syncs them, and verifies them. It does not read those that the
// directory has already, with their checksums. check is called for each file once it is there, also concurrently.
func (s Source) Extract(ctx context.Context, fsys vfs.FS, part *Manifest, dir string, check func(File) error) error {
	isThere := make(map[string]bool)
	for _, f := range part.Files {
		isWhole, err := f.keepIfWhole(ctx, fsys, dir)
		if err == nil && isWhole {
			err = check(f)
		}
		if err != nil {
			return err
		}
		if isThere[f.Name] = isWhole; isWhole && s.progress != nil {
			s.progress(f.Size)
		}
	}
	err := s.Read(ctx, func(m *Manifest, f File) bool { return m == part && !isThere[f.Name] }, func(_ *Manifest, f File, content io.Reader) error {
		if err := f.Save(fsys, dir, content); err != nil {
			return err
		}
		return check(f)
	})
	if err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// keepIfWhole syncs the file in dir if it has the checksum, and removes it otherwise.
func (f File) keepIfWhole(ctx context.Context, fsys vfs.FS, dir string) (isWhole bool, err error) {
	name, found := filepath.Join(dir, f.Name), f
	switch err := found.Compute(fsys, dir, func(int) error { return ctx.Err() }); {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case found != f:
		return false, fsys.Remove(name)
	}
	file, err := fsys.OpenAppend(name) // its writer may have died before the sync
	if err != nil {
		return false, err
	}
	return true, errors.Join(file.Sync(), file.Close())
}

// Counting returns the same source, which tells progress of all bytes that its sinks read, or that Extract finds.
func (s Source) Counting(progress func(n int64)) Source {
	read := s.Read
	s.progress, s.Read = progress, func(ctx context.Context, wanted Filter, sink Sink) error {
		return read(ctx, wanted, func(m *Manifest, f File, content io.Reader) error {
			return sink(m, f, Metered(content, func(n int) error { progress(int64(n)); return nil }))
		})
	}
	return s
}

// Only returns the same source, which passes on only some files.
func (s Source) Only(some Filter) Source {
	read := s.Read
	s.Read = func(ctx context.Context, wanted Filter, sink Sink) error {
		return read(ctx, func(m *Manifest, f File) bool { return some(m, f) && wanted(m, f) }, sink)
	}
	return s
}

// Directory returns the backup in dir, whose manifest is m.
func Directory(fsys vfs.FS, m *Manifest, dir string) Source {
	return Source{Kind: "backup", Parts: []*Manifest{m}, Read: func(ctx context.Context, wanted Filter, sink Sink) error {
		for _, f := range m.Files {
			if !wanted(m, f) {
				continue
			}
			file, err := fsys.Open(filepath.Join(dir, f.Name))
			if errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("the backup lacks its file %s", f.Name)
			} else if err != nil {
				return err
			}
			if err := errors.Join(sink(m, f, f.Checked(ctx, file)), file.Close()); err != nil {
				return err
			}
		}
		return nil
	}}
}

// Save writes the file to a directory, and syncs it.
func (f File) Save(fsys vfs.FS, dir string, content io.Reader) error {
	target, err := fsys.Create(filepath.Join(dir, f.Name))
	if err != nil {
		return err
	}
	if _, err = io.Copy(target, content); err == nil {
		err = target.Sync()
	}
	return errors.Join(err, target.Close())
}

// Checked returns a reader of the file's bytes that verifies them. It withholds the last bytes of a damaged
// file, so that a consumer which knows the size cannot take it for whole.
func (f File) Checked(ctx context.Context, from io.Reader) io.Reader {
	return &checked{ctx: ctx, file: f, from: from, digest: xxhash.New()}
}

type checked struct {
	ctx    context.Context
	file   File
	from   io.Reader
	digest *xxhash.Digest
	size   int64
	end    error // io.EOF, or why the file is damaged; nil before the end
}

func (c *checked) Read(p []byte) (int, error) {
	if c.end != nil {
		return 0, c.end
	} else if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.from.Read(p)
	_, _ = c.digest.Write(p[:n]) // a hash never returns an error
	if c.size += int64(n); err == nil && c.size >= c.file.Size {
		var rest int64
		rest, err = io.Copy(c.digest, c.from)
		if c.size += rest; err == nil {
			err = io.EOF
		}
	}
	switch err {
	case nil:
		return n, nil
	case io.EOF:
		if c.end = c.file.verify(c.size, sumText(c.digest)); c.end == nil {
			c.end = io.EOF
			return n, nil
		}
	default:
		c.end = fmt.Errorf("read %s: %w", c.file.Name, err)
	}
	return 0, c.end
}

func sumText(d *xxhash.Digest) string { return fmt.Sprintf("%016x", d.Sum64()) }

// Metered returns a reader that calls after with the size of each read. An error of after ends the reading.
func Metered(from io.Reader, after func(n int) error) io.Reader { return metered{from, after} }

type metered struct {
	from  io.Reader
	after func(n int) error
}

func (m metered) Read(p []byte) (int, error) {
	n, err := m.from.Read(p[:min(len(p), chunk)])
	if failure := m.after(n); failure != nil {
		return 0, failure
	}
	return n, err
}
