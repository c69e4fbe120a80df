package manifest

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/wal"
	"kvstore/storage/vfs"
)

const (
	// CurrentName is the file that names the current manifest.
	CurrentName = "CURRENT"
	// formatEdit is the record format of an edit.
	formatEdit uint8 = 2
)

// Name returns the name of the manifest with that number.
func Name(number uint64) string { return fmt.Sprintf("MANIFEST-%06d", number) }

// Log writes the current manifest. Its methods must not be called concurrently.
type Log struct {
	writer *wal.Writer
	// edits counts the edits written. It is also the sequence number of the last record.
	edits uint64
	// base is the size of the manifest after its first edit, which holds the complete state.
	base   int64
	buffer []byte
	// hasRest says that a failed write may have left a part of its edit in the file.
	hasRest bool
}

// Create writes a manifest whose first edit holds the complete state, and makes CURRENT name it.
// The number must be unused. Until Create returns nil, the previous manifest is the current one.
func Create(fsys vfs.FS, dir string, number uint64, state *State) (*Log, error) {
	name := filepath.Join(dir, Name(number))
	w, err := wal.Create(fsys, name, number, 0)
	if err != nil {
		return nil, err
	}
	l := &Log{writer: w}
	err = l.Append(state.Edit())
	l.base = w.Size()
	if err == nil {
		// The manifest's name must be durable before CURRENT points to it.
		err = fsys.SyncDir(dir)
	}
	if err == nil {
		err = vfs.WriteFile(fsys, filepath.Join(dir, CurrentName), []byte(Name(number)+"\n"))
	}
	if err != nil {
		w.Close()
		return nil, fmt.Errorf("create manifest %s: %w", name, err)
	}
	return l, nil
}

// Append writes an edit durably. After a *vfs.SyncError it is unknown whether the disk has the
// edit. After any other error the edit is not on the disk, and the caller may try again.
func (l *Log) Append(e *Edit) error {
	if l.hasRest {
		if err := l.writer.Discard(); err != nil {
			return err
		}
		l.hasRest = false
	}
	l.buffer = e.Append(wal.Begin(l.buffer[:0]))
	// Every edit is synced before the next is written, so all earlier edits are durable.
	if err := l.writer.Write(l.buffer, formatEdit, l.edits+1, l.edits); err != nil {
		l.hasRest = true
		return err
	}
	l.edits++
	return l.writer.Sync()
}

// Grown returns the number of bytes that Append has written since Create.
func (l *Log) Grown() int64 { return l.writer.Size() - l.base }

// Edits returns the number of edits written, including the first.
func (l *Log) Edits() uint64 { return l.edits }

// Number returns the manifest's number.
func (l *Log) Number() uint64 { return l.writer.Number() }

// Close closes the manifest. Every edit is already durable.
func (l *Log) Close() error { return l.writer.Close() }

// Load returns the state of the current manifest. It returns fs.ErrNotExist if the directory has
// none, a *corrupt.Error if the manifest is damaged, and a *corrupt.NewerError if a newer release
// wrote it. Load ignores a truncated edit at the end, because it never took effect.
func Load(fsys vfs.FS, dir string) (*State, error) {
	current, err := vfs.ReadFile(fsys, filepath.Join(dir, CurrentName))
	if err != nil {
		return nil, err
	}
	base := strings.TrimSuffix(string(current), "\n")
	if !strings.HasPrefix(base, "MANIFEST-") || base != filepath.Base(base) {
		return nil, corrupt.New(filepath.Join(dir, CurrentName), 0, "it names no manifest")
	}
	name := filepath.Join(dir, base)
	state := NewState()
	err = Each(fsys, name, func(_ int64, e *Edit) error { return state.Apply(e) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil, corrupt.New(name, 0, "the manifest that %s names is missing", CurrentName)
	}
	if err != nil {
		return nil, fmt.Errorf("read manifest: %w", err)
	}
	return state, nil
}

// IsCurrent reports whether CURRENT names the manifest with that number. It returns true if CURRENT
// cannot be read.
func IsCurrent(fsys vfs.FS, dir string, number uint64) bool {
	current, err := vfs.ReadFile(fsys, filepath.Join(dir, CurrentName))
	return err != nil || string(current) == Name(number)+"\n"
}

// unlessTorn returns nil if the damage at which r stopped is a torn last edit, and the damage
// otherwise.
func unlessTorn(r *wal.Reader, edits uint64, damage error) error {
	tail, err := r.Tail()
	if err != nil {
		return err
	}
	// On a full disk, releases before 0.11.0 wrote an edit over a longer, failed one, and left its end.
	isRest := tail.Headless && tail.Records == 0
	if tail.Torn(edits, 0) || isRest {
		return nil
	}
	return damage
}
