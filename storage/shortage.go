package storage

import (
	"errors"
	"fmt"

	"kvstore/storage/vfs"
)

// shortage holds the reasons why work that writers depend on waits for file descriptors, memory or
// a similar resource (vfs.IsShortage). The cleaner retries the work every retryInterval.
//
// Writes continue as long as the log accepts them and the memtable has space. A writer that would
// have to wait for the work fails with ErrShortage instead, because it may be an event loop. If the
// log itself cannot be written, all writes are refused (DB.refused), as on a full disk, because
// memtables then hold operations that the log lacks.
//
// All fields are guarded by DB.mu.
type shortage struct {
	// preparing is the error of creating the next log, and flushing that of flushing the oldest
	// memtable. Both are nil after a success.
	preparing, flushing error
	// compacting is the error of the last compaction. Writers do not wait for it.
	compacting error
	// refused is the error of the last rejected writer. It is nil when the shortage is over.
	refused error
}

// blocksWriters reports whether rotations or flushes wait for a shortage.
func (s *shortage) blocksWriters() bool { return s.preparing != nil || s.flushing != nil }

// noteShortage sets a field of the shortage to the result of an attempt. It reports whether err is
// a shortage.
func (d *DB) noteShortage(field *error, err error) bool {
	short := vfs.IsShortage(err)
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &d.shortage
	if !short {
		*field = nil
		if s.refused != nil && !s.blocksWriters() {
			s.refused = nil
			d.logger.Info().Msg("the shortage is over; accepting writes")
		}
		return false
	}
	if *field == nil {
		d.logger.Warn().Err(err).Msg("the system is short of file descriptors or memory; retrying until they are available")
	}
	*field = fmt.Errorf("%w: %w", ErrShortage, err)
	d.owed.Store(0) // waiting would not help
	d.stallCond.Broadcast()
	d.cleaner.notify()
	return true
}

// waitForMemtable waits for the next log or for the flush of a memtable. It returns an error if a
// shortage prevents them. The caller holds mu, which is released meanwhile.
func (d *DB) waitForMemtable() error {
	s := &d.shortage
	err := s.flushing
	if !d.isPrepared() {
		err = s.preparing
	}
	if err == nil {
		d.stallCond.Wait()
		return nil
	}
	if s.refused == nil {
		d.logger.Error().Err(err).Msg("writes are refused")
	}
	s.refused = err
	return err
}

// hasShortage reports whether some work must be retried after a shortage.
func (d *DB) hasShortage() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.shortage.blocksWriters() || d.shortage.compacting != nil || errors.Is(d.refused, ErrShortage)
}

// retryShortage retries the work that failed with a shortage. It writes the log itself and notifies
// the goroutines for the rest.
func (d *DB) retryShortage() {
	if !d.hasShortage() {
		return
	}
	if errors.Is(d.logError(), ErrShortage) {
		d.log.mu.lock()
		err := d.writePending()
		d.log.mu.unlock()
		if err != nil {
			return
		}
		d.mu.Lock()
		if errors.Is(d.refused, ErrShortage) {
			d.refused = nil
			d.logger.Info().Msg("the log can be written again; accepting writes")
		}
		d.stallCond.Broadcast()
		d.mu.Unlock()
	}
	d.preparer.notify()
	d.flusher.notify()
	d.compactor.notify()
}
