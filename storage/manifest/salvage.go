package manifest

import (
	"errors"
	"io"
	"path/filepath"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/wal"
	"kvstore/storage/vfs"
)

// Salvage reads as much of a manifest as possible. whole reports that the manifest is complete,
// except for a truncated edit at the end, so that state is the one that was current.
func Salvage(fsys vfs.FS, name string) (state *State, whole bool, err error) {
	state = NewState()
	err = Each(fsys, name, func(_ int64, e *Edit) error { return state.Apply(e) })
	switch {
	case err == nil:
		return state, true, nil
	case corrupt.Is(err):
		return state, false, nil
	}
	return nil, false, err
}

// Each calls fn with each edit of a manifest and its offset, in order. It stops at the first error
// of fn, which it returns as a *corrupt.Error, at damage, and at a part that a newer release wrote
// (*corrupt.NewerError).
func Each(fsys vfs.FS, name string, fn func(offset int64, e *Edit) error) error {
	synced, err := ReadSynced(fsys, filepath.Dir(name))
	if err != nil {
		return err
	}
	r, err := wal.Open(fsys, name)
	if err != nil {
		return err
	}
	defer r.Close()
	// The first edit was durable before CURRENT named the file.
	durable := uint64(1)
	if synced.Manifest == r.Number() {
		durable = max(durable, synced.Edits)
	}
	for edits := uint64(0); ; edits++ {
		at := r.Offset()
		record, err := r.Next()
		switch {
		case err == io.EOF && edits >= durable:
			return nil
		case err == io.EOF:
			return corrupt.New(name, at, "the manifest ends before edit %d", edits+1)
		case corrupt.Is(err) && edits >= durable:
			return unlessTorn(r, edits, err)
		case err != nil:
			return err
		case record.First != edits+1:
			return corrupt.New(name, at, "found edit %d, expected edit %d", record.First, edits+1)
		case record.Format != formatEdit:
			return corrupt.Newer(name, "edit format %d at offset %d", record.Format, at)
		}
		e, err := Decode(record.Payload)
		if unknown, ok := errors.AsType[*unknownField](err); ok {
			return corrupt.Newer(name, "field %d of the edit at offset %d", unknown.tag, at)
		}
		if err == nil {
			err = fn(at, &e)
		}
		if _, is := errors.AsType[*corrupt.Error](err); err != nil && !is {
			err = corrupt.New(name, at, "%v", err)
		}
		if err != nil {
			return err
		}
	}
}
