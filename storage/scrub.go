package storage

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/storage/internal/wal"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// scrubber verifies all data once per Options.ScrubPeriod. It reads every table without the cache,
// a little at a time, and checks each block. It reports damage to the salvager, as readers do.
//
// A pass visits the tables in the order of their numbers, so its position is one number. The
// position is saved in a file across restarts, together with the start of the pass:
//
//	0   the number of the last table verified, u64, little endian
//	8   the start of the pass, in nanoseconds since 1970, u64
//	16  CRC-32C of these
type scrubber struct {
	// passes counts the completed passes, and bytes the verified bytes, since Open. position is the
	// last verified table of the current pass.
	passes, bytes, position atomic.Int64
	// began is the start of the current pass, in nanoseconds since 1970.
	began atomic.Int64
}

const (
	scrubName = "SCRUB"
	// scrubIdle is the minimum time between two passes, and the pause after a shortage.
	scrubIdle = time.Minute
	// scrubRest is the shortest pause that is worth a timer.
	scrubRest = 10 * time.Millisecond
	// scrubLook is how often a pausing scrubber looks whether its table is still in the tree.
	scrubLook = time.Second
)

// errReplaced ends the scrubbing of a table that has left the tree. Its file would otherwise stay for days.
var errReplaced = errors.New("the table is replaced")

// runScrubber is the scrubber's goroutine.
func (d *DB) runScrubber() {
	if d.options.ScrubPeriod <= 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	d.background.Go(func() {
		select {
		case <-d.quit:
			cancel()
		case <-ctx.Done():
		}
	})
	d.options.Nice()
	d.loadScrub()
	d.saveScrub()
	for {
		began := time.Unix(0, d.scrub.began.Load())
		err := d.scrubPass(ctx, began.Add(d.options.ScrubPeriod))
		if ctx.Err() != nil {
			return
		}
		if d.options.Jobs.Note("scrubbing", err); err != nil {
			d.logger.Error().Err(err).Msg("scrubbing failed")
		}
		wait := max(time.Until(began.Add(d.options.ScrubPeriod)), scrubIdle)
		if vfs.IsShortage(err) {
			wait = scrubIdle
		}
		select {
		case <-time.After(wait):
		case <-d.quit:
			return
		}
		if vfs.IsShortage(err) {
			continue // the same pass continues
		}
		d.scrub.began.Store(time.Now().UnixNano())
		d.scrub.position.Store(0)
		d.saveScrub()
	}
}

// scrubPass verifies the rest of the current pass, spread evenly over the time until by.
func (d *DB) scrubPass(ctx context.Context, by time.Time) (failure error) {
	for {
		number, left := d.nextToScrub(uint64(d.scrub.position.Load()))
		if number == 0 {
			break
		}
		p := scrubPace{db: d, ctx: ctx, began: time.Now()}
		if left > 0 {
			p.perByte = float64(max(time.Until(by), 0)) / float64(left)
		}
		if err := d.scrubTable(number, p.pause); ctx.Err() != nil || vfs.IsShortage(err) {
			return cmp.Or(err, ctx.Err())
		} else if err != nil {
			failure = err // the other tables are still verified
		}
		d.scrub.position.Store(int64(number))
		d.saveScrub()
	}
	d.scrub.passes.Add(1)
	return cmp.Or(d.scrubRecords(), failure)
}

// nextToScrub returns the lowest table number after place, or 0. bytes is the total size of all
// tables after place.
func (d *DB) nextToScrub(place uint64) (number uint64, bytes int64) {
	s := d.acquire()
	if s == nil {
		return 0, 0
	}
	defer s.release()
	s.version.eachTable(func(t *table) {
		if t.Number > place {
			bytes += t.Size
			if number == 0 || t.Number < number {
				number = t.Number
			}
		}
	})
	return number, bytes
}

// scrubTable verifies one table if it still exists. It reports damage to the salvager and returns
// no error for it.
func (d *DB) scrubTable(number uint64, pace func(*table, int) error) error {
	s := d.acquire()
	if s == nil {
		return ErrClosed
	}
	t := s.version.tableByNumber(number)
	if t == nil {
		s.release()
		return nil
	}
	// This may take hours, and the state would keep the files of all tables that are replaced meanwhile.
	t.refs.Add(1)
	defer d.releaseTable(t)
	s.release()
	err := t.reader.VerifyAt(func(n int) error { return pace(t, n) })
	if IsCorrupt(err) {
		d.noticeDamage(err)
		return nil
	}
	return ignoreIf(errors.Is(err, errReplaced), err)
}

// scrubPace spreads the reads over the available time.
type scrubPace struct {
	db  *DB
	ctx context.Context
	// perByte is the time per byte in nanoseconds.
	perByte float64
	began   time.Time
	bytes   int64
}

// pause is called after n more bytes of a table were verified. It sleeps if the scrubber is ahead of its pace.
func (p *scrubPace) pause(t *table, n int) error {
	p.bytes += int64(n)
	p.db.scrub.bytes.Add(int64(n))
	for !t.obsolete.Load() {
		ahead := time.Duration(float64(p.bytes)*p.perByte) - time.Since(p.began)
		if ahead < scrubRest || p.ctx.Err() != nil {
			return p.ctx.Err()
		}
		select {
		case <-time.After(min(ahead, scrubLook)):
		case <-p.ctx.Done():
		}
	}
	return errReplaced
}

// Scrub verifies all data at full speed. It returns when all damaged tables have been replaced.
func (d *DB) Scrub(ctx context.Context) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	for place := uint64(0); ; {
		number, _ := d.nextToScrub(place)
		if number == 0 {
			break
		}
		if err := d.scrubTable(number, func(_ *table, n int) error {
			d.scrub.bytes.Add(int64(n))
			if d.closing() {
				return ErrClosed
			}
			return ctx.Err()
		}); err != nil {
			return fmt.Errorf("scrub: %w", err)
		}
		place = number
	}
	if err := d.scrubRecords(); err != nil {
		return fmt.Errorf("scrub: %w", err)
	}
	return d.awaitSalvage(ctx)
}

// AwaitSalvaged waits until all damaged tables found so far have been replaced.
func (d *DB) AwaitSalvaged(ctx context.Context) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	return d.awaitSalvage(ctx)
}

// awaitSalvage waits until the salvager has no pending tables, or has found that the disk has failed.
func (d *DB) awaitSalvage(ctx context.Context) error {
	const look = 10 * time.Millisecond
	for {
		d.salvager.mu.Lock()
		left, failure := len(d.salvager.found), d.salvager.failure
		d.salvager.mu.Unlock()
		if left == 0 {
			return nil
		}
		if errors.Is(failure, vfs.ErrDiskFailed) {
			return failure
		}
		select {
		case <-time.After(look):
		case <-ctx.Done():
			return ctx.Err()
		case <-d.quit:
			return ErrClosed
		}
	}
}

// scrubRecords verifies the manifest and the logs. Their content is also in memory, so damage loses
// nothing while the engine is open. A damaged manifest is replaced by a new one, and a damaged log
// is flushed.
func (d *DB) scrubRecords() error {
	if err := d.scrubManifest(); err != nil {
		return err
	}
	s := d.acquire()
	if s == nil {
		return ErrClosed
	}
	written := d.written.Load()
	logs := []uint64{s.active.log}
	for _, m := range s.immutable {
		logs = append(logs, m.log)
	}
	s.release()
	for _, n := range logs {
		damage, err := d.scrubLog(n, written)
		if err != nil {
			return err
		}
		if damage == nil {
			continue
		}
		d.salvager.noticed.Add(1)
		d.logger.Error().Err(damage).Msg("damage was found in a log; flushing its operations from memory")
		if d.options.OnDamage != nil {
			d.options.OnDamage(Damage{Err: damage})
		}
		return d.Flush()
	}
	return nil
}

// scrubManifest verifies the manifest, and replaces it if it is damaged.
func (d *DB) scrubManifest() error {
	d.tree.mu.lock()
	defer d.tree.mu.unlock()
	if d.logError() != nil {
		return nil // the manifest could not be replaced now
	}
	edits := uint64(0)
	name := d.name(manifest.Name(d.tree.manifest.Number()))
	err := manifest.Each(d.fs, name, func(int64, *manifest.Edit) error { edits++; return nil })
	if err == nil && edits < d.tree.manifest.Edits() {
		err = &CorruptError{File: name, Reason: fmt.Sprintf("%d edits can be read of %d", edits, d.tree.manifest.Edits())}
	}
	damage, ok := asDamage(err)
	if err == nil || !ok {
		return err
	}
	d.salvager.noticed.Add(1)
	d.logger.Error().Err(damage).Msg("damage was found in the manifest; writing a new one")
	d.renewManifest()
	if d.options.OnDamage != nil {
		d.options.OnDamage(Damage{Err: damage})
	}
	return nil
}

// scrubLog verifies the records of a log up to an operation that is known to be written.
func (d *DB) scrubLog(number, written uint64) (*CorruptError, error) {
	l, err := wal.Open(d.fs, d.name(logName(number)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // flushed meanwhile
	}
	damage, ok := asDamage(err)
	if ok || err != nil {
		return damage, ignoreIf(ok, err)
	}
	defer l.Close()
	last := uint64(0)
	for {
		r, err := l.Next()
		damage, ok := asDamage(err)
		inFirst := ok && last == 0 && l.Offset() == wal.HeaderSize
		switch {
		case err == io.EOF, ok && last >= written, inFirst && d.firstOf(number) > written:
			return nil, nil // this record is still being written
		case ok:
			return damage, nil
		case err != nil:
			return nil, err
		}
		d.scrub.bytes.Add(int64(len(r.Payload)))
		last = r.First
		for rest := r.Payload; len(rest) > 0; last++ {
			var whole bool
			if _, rest, whole = wal.NextOp(rest); !whole {
				break
			}
		}
		last--
	}
}

func ignoreIf(ignore bool, err error) error {
	if ignore {
		return nil
	}
	return err
}

// firstOf returns the sequence number of the first operation that a log can have.
func (d *DB) firstOf(log uint64) uint64 {
	s := d.acquire()
	if s == nil {
		return 0
	}
	defer s.release()
	first := s.version.flushed + 1
	for _, m := range slices.Backward(s.immutable) {
		if m.log == log {
			return first
		}
		first = m.last + 1
	}
	return first
}

// loadScrub loads the saved position. It starts a new pass if there is none.
func (d *DB) loadScrub() {
	d.scrub.began.Store(time.Now().UnixNano())
	b, err := vfs.ReadFile(d.fs, d.name(scrubName))
	if err != nil || len(b) != 20 || binary.LittleEndian.Uint32(b[16:]) != crc32.Checksum(b[:16], crc32.MakeTable(crc32.Castagnoli)) {
		return
	}
	began := int64(binary.LittleEndian.Uint64(b[8:]))
	if age := time.Since(time.Unix(0, began)); age < 0 || age > 2*d.options.ScrubPeriod {
		return // the clock was changed, or the node was down for long
	}
	d.scrub.position.Store(int64(binary.LittleEndian.Uint64(b)))
	d.scrub.began.Store(began)
}

// saveScrub saves the position. It need not be durable: losing it only repeats some work.
func (d *DB) saveScrub() {
	b := binary.LittleEndian.AppendUint64(nil, uint64(d.scrub.position.Load()))
	b = binary.LittleEndian.AppendUint64(b, uint64(d.scrub.began.Load()))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
	if err := vfs.WriteFile(d.fs, d.name(scrubName), b); err != nil {
		d.logger.Debug().Err(err).Msg("cannot save the scrubber's position")
	}
}
