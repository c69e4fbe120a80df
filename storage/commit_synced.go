package storage

import (
	"errors"

	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// syncedFile keeps a manifest.Synced up to date, so that the next Open can tell a lost end of a log
// from a torn one. Only the syncer uses it, and Open and Close while the syncer does not run.
type syncedFile struct {
	file vfs.File // nil until a write has opened it
	// written is the content of the file, and flushed that of its last sync.
	written, flushed manifest.Synced
}

// noteSynced writes the file if more is durable than it says. Otherwise the log is idle, so a sync of
// the file delays no commit. After an error the file only lags, and the next call tries again.
func (d *DB) noteSynced() {
	s := &d.synced
	now := s.written
	now.Seq = d.durable.Load()
	if d.tree.mu.tryLock() { // its holder may wait for the disk
		if d.tree.unknown == nil {
			now.Manifest, now.Edits = d.tree.manifest.Number(), d.tree.manifest.Edits()
		}
		d.tree.mu.unlock()
	}
	var err error
	if now == s.written {
		err = s.flush()
	} else {
		err = s.write(d.fs, d.name(manifest.SyncedName), now)
	}
	if err != nil {
		d.logger.Debug().Err(err).Msg("cannot note how far the log is durable")
	}
}

// closeSynced makes the file exact and durable. After that, all damage to a record is a loss.
func (d *DB) closeSynced() {
	s := &d.synced
	if d.noteSynced(); s.file == nil {
		return
	}
	if err := errors.Join(s.flush(), s.file.Close()); err != nil {
		d.logger.Warn().Err(err).Msg("cannot note how far the log is durable")
	}
}

// write sends the content to the device, where the next sync of the log makes it durable too.
func (s *syncedFile) write(fsys vfs.FS, name string, now manifest.Synced) error {
	if s.file == nil {
		f, err := fsys.OpenAppend(name) // the block of an earlier run needs no free space
		if err != nil {
			return err
		}
		s.file = f
	}
	b := now.Encode()
	if _, err := s.file.WriteAt(b, 0); err != nil {
		return err
	}
	vfs.StartWriteback(s.file, 0, int64(len(b)))
	s.written = now
	return nil
}

func (s *syncedFile) flush() error {
	if s.flushed == s.written {
		return nil
	}
	s.flushed = s.written // a second sync after a failed one would write nothing
	return s.file.Sync()
}
