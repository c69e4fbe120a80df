package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
)

// reserve is disk space that is allocated in files while there is plenty, and released when the
// disk is full. Writes are accepted again only when there is space for the whole reserve.
type reserve struct {
	// deletions is released for deletions, which free space in the end.
	deletions reserveFile
	// reclaiming is released for the reclaimer, which writes the remaining records of a table
	// before it removes the table. It is released only while the reclaimer needs it, so that
	// deletions do not use it up.
	reclaiming reserveFile
	// opening is released for opening an engine on a full disk. Open must write a manifest and a
	// log even if all other space is used.
	opening reserveFile
	// usedAtOpen reports that Open released the reserve.
	usedAtOpen bool
	// urgentAllowed reports that urgent operations may be written although the disk is full. The
	// cleaner sets it. It is cleared when the reserve is used up, or when the disk has space again.
	urgentAllowed atomic.Bool
	// borrowed is what Borrow has granted since the disk became full.
	borrowed atomic.Int64
	// lend is set while the reclaimer needs its part.
	lend atomic.Bool
}

// reserveFile is one file of the reserve.
type reserveFile struct {
	name string
	// size is 0 if this part is disabled.
	size int64
	// held reports that the file exists. Once the engine is open, only the cleaner and RetryOpening
	// change it.
	held atomic.Bool
}

// bytes returns the space that the reserve takes at present.
func (r *reserve) bytes() (sum int64) {
	for _, p := range []*reserveFile{&r.deletions, &r.reclaiming, &r.opening} {
		if p.held.Load() {
			sum += p.size
		}
	}
	return sum
}

const (
	// minReserve is the smallest size of a part. maxReserveShare limits the reserve to a share of
	// the free space: an eighth.
	minReserve      = 256 << 10
	maxReserveShare = 8
	// deletionShare is the share of the reserve for deletions: a quarter. The rest is for the
	// reclaimer, and must hold a table.
	deletionShare = 4
	// openSpace is the maximum space that opening an engine needs, tables excluded: a manifest with
	// the sums of all leaves, a log, and the files that a node keeps beside them.
	openSpace = 4 << 20
	// urgentSpace is enough for some urgent operations, such as those of a node's start.
	urgentSpace = 64 << 10
)

// openReserve finds the reserve files of an earlier run. If the disk lacks even the space that Open
// needs, it releases them at once.
func (d *DB) openReserve() {
	r := &d.reserve
	r.deletions.name, r.reclaiming.name, r.opening.name = "RESERVE", "RESERVE-WORK", "RESERVE-OPEN"
	if d.options.Reserve <= 0 {
		return
	}
	free, err := d.fs.Free(d.dir)
	if err != nil {
		return
	}
	found := func(p *reserveFile) int64 {
		info, err := d.fs.Stat(d.name(p.name))
		p.held.Store(err == nil)
		return info.Size
	}
	opening := found(&r.opening)
	held := opening + found(&r.deletions) + found(&r.reclaiming)
	size := min(d.options.Reserve, (free+held)/maxReserveShare)
	r.deletions.size = max(size/deletionShare, minReserve)
	r.reclaiming.size = max(size-size/deletionShare, minReserve)
	r.opening.size = min(max(size, minReserve, opening), openSpace)
	r.opening.held.Store(opening >= r.opening.size)
	if free < openSpace {
		d.logger.Warn().Int64("free", free).Msg("the disk is nearly full; releasing the reserve to open the engine, while writes wait for disk space")
		r.usedAtOpen = true
		d.releaseReserve(&r.opening)
		d.releaseReserve(&r.deletions)
	}
}

// startFull makes an engine that used its reserve to open start in the state of a full disk. No
// goroutine runs yet.
func (d *DB) startFull() {
	if d.reserve.usedAtOpen {
		d.refused = fmt.Errorf("%w: since the engine was opened", ErrFull)
		d.reserve.urgentAllowed.Store(true)
		d.logger.Error().Err(d.refused).Msg("writes are refused")
	}
}

// retakeOpening takes back what an opening has not used of its part, before other writes can take
// that space. The next opening may find the disk as full as this one.
func (d *DB) retakeOpening() {
	p := &d.reserve.opening
	if size := min(p.size, d.freeSpace()-urgentSpace); size > 0 {
		if err := d.createReserve(p, size); err != nil {
			d.logger.Warn().Err(err).Msg("cannot allocate the disk reserve")
		}
	}
}

// RetryOpening repeats a write that has found the disk full, with the part of the reserve for
// opening. It is for the few small writes without which the caller cannot start.
func (d *DB) RetryOpening(write func() error) error {
	d.releaseReserve(&d.reserve.opening)
	defer d.retakeOpening()
	d.allowUrgent()
	return write()
}

// releaseReserve removes one file of the reserve.
func (d *DB) releaseReserve(p *reserveFile) {
	p.held.Store(false)
	if err := d.fs.Remove(d.name(p.name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.logger.Warn().Err(err).Str("file", p.name).Msg("cannot release a part of the disk reserve")
	}
}

// ensureReserve allocates the missing parts of the reserve. It returns an error if there is too
// little space.
func (d *DB) ensureReserve() error {
	r := &d.reserve
	for _, p := range []*reserveFile{&r.opening, &r.reclaiming, &r.deletions} {
		if err := d.allocateReserve(p); err != nil {
			return err
		}
	}
	return nil
}

func (d *DB) allocateReserve(p *reserveFile) error {
	if p.held.Load() || p.size == 0 {
		return nil
	}
	if d.freeSpace() < p.size {
		return errNoSpace
	}
	return d.createReserve(p, p.size)
}

// createReserve creates the file of a part. A smaller file than the part's size does not count as held.
func (d *DB) createReserve(p *reserveFile, size int64) error {
	f, err := d.fs.Create(d.name(p.name))
	if err != nil {
		return err
	}
	err = f.Preallocate(size)
	if err == nil {
		err = f.Truncate(size)
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err != nil {
		d.releaseReserve(p)
		return err
	}
	p.held.Store(size == p.size)
	return nil
}

// missingReserve returns the space that the missing parts need.
func (d *DB) missingReserve() (missing int64) {
	r := &d.reserve
	for _, p := range []*reserveFile{&r.deletions, &r.reclaiming, &r.opening} {
		if !p.held.Load() {
			missing += p.size
		}
	}
	return missing
}

// releaseForDeletions releases the part for deletions when the disk has become full.
func (d *DB) releaseForDeletions() {
	if !d.reserve.deletions.held.Load() || !d.isFull() {
		return
	}
	d.releaseReserve(&d.reserve.deletions)
	d.logger.Warn().Int64("bytes", d.reserve.deletions.size).Msg("the disk is full; releasing the reserve for deletions")
	d.allowUrgent()
}

// lendToReclaimer releases the reclaimer's part while the reclaimer needs it, and allocates it
// again afterwards.
func (d *DB) lendToReclaimer() {
	p := &d.reserve.reclaiming
	switch lend := d.reserve.lend.Load(); {
	case lend && p.held.Load():
		d.releaseReserve(p)
		d.reclaimer.notify()
	case !lend && !p.held.Load():
		// Without space the reclaimer uses what is left, until writes are accepted again.
		_ = d.allocateReserve(p)
	}
}

// retryUrgent allows urgent operations again after the disk rejected one, if there is some space. A
// failed flush may have freed its file meanwhile.
func (d *DB) retryUrgent() {
	released := d.reserve.deletions.size > 0 && !d.reserve.deletions.held.Load()
	if released && !d.reserve.urgentAllowed.Load() && d.probe(urgentSpace) == nil {
		d.allowUrgent()
	}
}

// allowUrgent writes the rejected operations and allows urgent ones.
func (d *DB) allowUrgent() {
	d.mu.Lock()
	full := errors.Is(d.refused, ErrFull) && !d.permanent
	d.reserve.urgentAllowed.Store(full)
	d.stallCond.Broadcast()
	d.mu.Unlock()
	if full {
		d.log.mu.lock()
		_ = d.writePending() // a failure disallows them again
		d.log.mu.unlock()
		d.preparer.notify()
	}
}

// NoteFull reports that another file on the engine's disk has found no space. The engine then refuses
// writes and releases its reserve, although its log may still have room.
func (d *DB) NoteFull(err error) {
	if d.options.Reserve > 0 && d.logError() == nil {
		_ = d.refuse(err)
	}
}

// Borrow reports whether some bytes may be written as urgent although they free no space. Such writes
// get half of the reserve for deletions.
func (d *DB) Borrow(size int) bool {
	r := &d.reserve
	if d.UrgentError() != nil {
		return false
	}
	if r.borrowed.Add(int64(size)) > r.deletions.size/2 {
		r.borrowed.Add(-int64(size))
		return false
	}
	return true
}

// UrgentError is WriteError for urgent operations.
func (d *DB) UrgentError() error {
	if err := d.WriteError(); !errors.Is(err, ErrFull) || !d.reserve.urgentAllowed.Load() {
		return err
	}
	return nil
}

// SetUrgent is SetSum that is accepted on a full disk, as long as the reserve lasts. It is for
// records that represent a deletion in the caller's data model.
func (d *DB) SetUrgent(key, value []byte, delta uint64) (LSN, error) {
	b := Batch{Urgent: true}
	if delta == 0 {
		b.Set(key, value)
	} else {
		b.SetSum(key, value, delta)
	}
	return d.Apply(&b)
}
