package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"kvstore/storage"
	"kvstore/storage/corrupt"
	"kvstore/storage/manifest"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

// ErrCorrupt says that a backup has its files as they were written, but that they were damaged before. The checksum
// of a file cannot show that. A node that is restored from them cannot read some of its keys.
var ErrCorrupt = errors.New("the node's data was damaged before the backup")

func asCorrupt(err error) error {
	if corrupt.Is(err) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// CheckBlocks verifies each block of the file in dir, if it is a table.
func (f File) CheckBlocks(ctx context.Context, fsys vfs.FS, dir string) error {
	if !f.IsTable() {
		return nil
	}
	file, err := fsys.Open(filepath.Join(dir, f.Name))
	if err != nil {
		return err
	}
	return f.checkBlocks(ctx, file)
}

// checkBlocks closes the file.
func (f File) checkBlocks(ctx context.Context, file sstable.File) error {
	r, err := sstable.Open(file, f.Size, sstable.ReaderOptions{Name: f.Name})
	if err != nil {
		return errors.Join(asCorrupt(err), file.Close())
	}
	return errors.Join(asCorrupt(r.VerifyAt(func(int) error { return ctx.Err() })), r.Close())
}

// CheckStream is CheckBlocks for a table that can only be read once. Its index is at its end, so it waits in a
// temporary file, or in memory if the system has no place for one.
func (f File) CheckStream(ctx context.Context, content io.Reader) error {
	file, err := os.CreateTemp("", "kvstore-verify-")
	if err != nil {
		memory := vfs.NewMem()
		if err := f.Save(memory, "/", content); err != nil {
			return err
		}
		return f.CheckBlocks(ctx, memory, "/")
	}
	if err = os.Remove(file.Name()); err == nil {
		_, err = io.Copy(file, content)
	}
	if err != nil {
		return errors.Join(err, file.Close())
	}
	return f.checkBlocks(ctx, file)
}

// CheckEngine returns an error unless the engine's manifest in dir has lost no records, and the backup has all its
// tables. It reads no table.
func (m *Manifest) CheckEngine(fsys vfs.FS, dir string) error {
	state, err := manifest.Load(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the backup lacks its file %s", manifest.CurrentName)
	} else if err != nil {
		return asCorrupt(err)
	}
	sizes := make(map[string]int64)
	for _, f := range m.Files {
		sizes[f.Name] = f.Size
	}
	for number, t := range state.Tables {
		if name := storage.TableName(number); sizes[name] != t.Size {
			return fmt.Errorf("%w: table %s has %d of its %d bytes", ErrCorrupt, name, sizes[name], t.Size)
		}
	}
	if len(state.Marks) > 0 {
		return fmt.Errorf("%w: it had lost records that were not filled yet", ErrCorrupt)
	}
	return nil
}
