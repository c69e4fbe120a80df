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

// Source is the backups of some nodes with one ring, wherever they are stored.
type Source struct {
	Kind  string // "archive", for messages
	Parts []*Manifest
	// Read passes the files of a part to a sink, or those of all parts for nil.
	Read func(ctx context.Context, only *Manifest, sink Sink) error
}

// Part returns the only backup of the source, or else that of a node.
func (s Source) Part(node string) (*Manifest, error) {
	var names []string
	for _, m := range s.Parts {
		if names = append(names, m.Node); m.Node == node || len(s.Parts) == 1 {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the %s has the nodes %s, but not %s: choose one with --node.name=NAME", s.Kind, strings.Join(names, ", "), node)
}

// Extract writes the files of a part to a directory, syncs them, and verifies them.
func (s Source) Extract(ctx context.Context, fsys vfs.FS, part *Manifest, dir string) error {
	err := s.Read(ctx, part, func(_ *Manifest, f File, content io.Reader) error { return f.Save(fsys, dir, content) })
	if err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// Counting returns the same source, which tells progress of all bytes that its sinks read.
func (s Source) Counting(progress func(n int64)) Source {
	read := s.Read
	s.Read = func(ctx context.Context, only *Manifest, sink Sink) error {
		return read(ctx, only, func(m *Manifest, f File, content io.Reader) error {
			return sink(m, f, Metered(content, func(n int) error { progress(int64(n)); return nil }))
		})
	}
	return s
}

// Directory returns the backup in dir, whose manifest is m.
func Directory(fsys vfs.FS, m *Manifest, dir string) Source {
	return Source{Kind: "backup", Parts: []*Manifest{m}, Read: func(ctx context.Context, _ *Manifest, sink Sink) error {
		for _, f := range m.Files {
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
