package storage

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/wal"
	"kvstore/storage/manifest"
)

// replay writes the operations in the logs, from the manifest's first log on, to tables. Three
// goroutines work in parallel. One reads and verifies records (readAhead), the caller's inserts
// them into a memtable in order, and one writes the previous memtable to a table. At most two
// memtables exist at a time, fewer than writers may fill later.
type replay struct {
	db *DB
	// last is the last sequence number in tables or replayed so far.
	last uint64
	// durable is the last sequence number that is known to have been durable.
	durable uint64
	// builder is owned by the goroutine that writes a table, while it runs. result receives its
	// error.
	builder builder
	writing bool
	result  chan error
	// inMemory keeps the replayed operations in memory, because the disk has no space for their
	// tables. held then has one memtable for each log, newest first, and they are flushed when
	// there is space. log is the number of the log being replayed, and end the offset behind its last
	// replayed record.
	inMemory bool
	held     []*memoryTable
	log      uint64
	end      int64

	progress progress
}

func newReplay(d *DB) *replay {
	return &replay{db: d, last: d.tree.state.Flushed, builder: builder{db: d}, result: make(chan error, 1)}
}

// run replays the logs with the given ascending numbers. It returns a *CorruptError if they have lost
// an operation that was durable.
func (r *replay) run(numbers []uint64) error {
	first := r.db.tree.state.Log
	numbers = slices.DeleteFunc(slices.Clone(numbers), func(n uint64) bool { return n < first })
	if first != 0 && (len(numbers) == 0 || numbers[0] != first) {
		return &CorruptError{File: r.db.name(logName(first)), Reason: "the log is missing"}
	}
	if err := r.progress.begin(r.db, numbers); err != nil {
		return err
	}
	synced, err := manifest.ReadSynced(r.db.fs, r.db.dir)
	if err != nil {
		return err
	}
	r.durable, r.inMemory = synced.Seq, r.lacksSpace()
	if err = r.replay(numbers); err == nil && r.last < r.durable {
		err = corrupt.New(r.db.name(logName(cmp.Or(r.log, first))), r.end, "the operations from %d to %d are missing", r.last+1, r.durable)
	}
	if err == nil {
		r.keepMemtable()
		err = r.flushFull(0)
	}
	if failed := r.wait(); err == nil {
		err = failed
	}
	if err != nil {
		return fmt.Errorf("replay: %w", err)
	}
	r.progress.end(r.db)
	return nil
}

// replay inserts the records of the logs. A torn tail ends its log, and a gap between two logs ends all.
func (r *replay) replay(numbers []uint64) error {
	ahead := r.db.readAhead(numbers)
	defer ahead.stop()
	for part := range ahead.parts {
		for i := range part.records {
			if more, err := r.record(&part, i, numbers); err != nil || !more {
				return err
			}
		}
		r.progress.add(r.db, part.bytes)
		switch {
		case part.end == nil, part.end == io.EOF:
		case IsCorrupt(part.end) && part.log != nil:
			tail, err := part.log.Tail()
			if err == nil {
				err = r.checkTail(tail, part.end)
			}
			if err != nil {
				return err
			}
		default:
			return part.end
		}
		ahead.done(part)
	}
	return nil
}

// record inserts one record. more is false if the logs end before this record.
func (r *replay) record(part *logPart, i int, numbers []uint64) (more bool, err error) {
	d, record, at := r.db, &part.records[i], part.offsets[i]
	name := d.name(logName(part.number))
	if record.First > r.last+1 {
		missing := corrupt.New(name, at, "the operations from %d to %d before it are missing", r.last+1, record.First-1)
		if at > wal.HeaderSize {
			return false, missing
		}
		// The end of the previous log is missing, or all of it.
		durable, err := r.durableIn(numbers[slices.Index(numbers, part.number):])
		if err != nil {
			return false, err
		}
		return false, r.checkTail(wal.Tail{Unfinished: true, Durable: durable}, missing)
	}
	if record.First != r.last+1 {
		return false, corrupt.New(name, at, "a record begins with operation %d, expected %d", record.First, r.last+1)
	}
	if record.Format != wal.FormatOps {
		return false, wal.CheckOps(record, name, at)
	}
	if r.log != part.number {
		if d.patcher.replayed { // the next log may have to fit whole, too
			err = r.flushFull(d.options.MemtableSize / 4)
		}
		if r.keepMemtable(); err != nil {
			return false, err
		}
		r.log, d.patcher.replayed = part.number, false
	}
	if r.last, err = d.applyOps(d.active, r.last, record.Payload); err != nil {
		if newer := wal.CheckOps(record, name, at); corrupt.IsNewer(newer) {
			return false, newer
		}
		return false, corrupt.New(name, at, "%v", err)
	}
	r.durable, r.end = max(r.durable, record.Durable), at+wal.RecordHeaderSize+int64(len(record.Payload))
	if d.patcher.replayed { // later patches of the log need their bases
		return true, nil
	}
	return true, r.flushFull(d.options.MemtableSize)
}

// checkTail returns nil if damage is a torn tail, whose operations were never durable. Otherwise it
// returns the damage.
func (r *replay) checkTail(tail wal.Tail, damage error) error {
	if !tail.Torn(r.last, r.durable) {
		return damage
	}
	r.db.logger.Warn().Err(damage).Uint64("last", r.last).Msg("the log ends in a torn record; truncated after the last intact one")
	return nil
}

// durableIn returns the largest durable field of the records in some logs, up to the first damage
// of each.
func (r *replay) durableIn(numbers []uint64) (durable uint64, _ error) {
	for _, n := range numbers {
		l, err := wal.Open(r.db.fs, r.db.name(logName(n)))
		if err != nil {
			return 0, err
		}
		for record, err := l.Next(); err == nil; record, err = l.Next() {
			durable = max(durable, record.Durable)
		}
		l.Close()
	}
	return durable, nil
}

// keepLogs makes the logs of the held memtables durable, and leaves nothing behind their last
// operation. The next log continues from there, so the next replay must find no other record first.
// The caller syncs the directory.
func (r *replay) keepLogs(numbers []uint64) error {
	d := r.db
	for _, n := range numbers {
		if n > r.held[0].log {
			if err := d.fs.Remove(d.name(logName(n))); err != nil {
				return err
			}
		}
	}
	for _, m := range r.held {
		if err := wal.Keep(d.fs, d.name(logName(m.log)), r.durable); err != nil {
			return err
		}
	}
	return nil
}

// flushFull writes the replayed operations to tables if they take more than limit bytes.
func (r *replay) flushFull(limit int64) error {
	d := r.db
	if r.inMemory || d.active.table.Len() == 0 || d.active.table.Bytes() <= limit {
		return nil
	}
	if err := r.wait(); err != nil {
		return err
	}
	s, full := d.acquire(), d.active
	filter := d.newRecordFilter(s, r.last, false)
	d.active = d.newMemoryTable(full.sums)
	d.publish(d.active, nil, s.version, s.ranges)
	r.writing = true
	d.background.Go(func() {
		err := r.write(full, filter)
		s.release()
		d.cleaner.freeMemtables()
		r.result <- err
	})
	return nil
}

// lacksSpace reports whether the disk may have too little space for the replayed operations.
func (r *replay) lacksSpace() bool {
	free, err := r.db.fs.Free(r.db.dir)
	return err == nil && free < r.progress.total+openSpace
}

// keepMemtable makes the memtable of the previous log immutable, to be flushed later, if the replay
// stays in memory.
func (r *replay) keepMemtable() {
	d := r.db
	if !r.inMemory || r.log == 0 {
		return
	}
	d.active.log, d.active.last = r.log, r.last
	if d.active.entryBytes > 0 { // the log has the carry for all earlier ones
		d.uncarried = nil
	}
	d.noteStreams(d.active)
	r.held = append([]*memoryTable{d.active}, r.held...)
	d.active = d.newMemoryTable(d.sums.newLayer())
	s := d.state.Load()
	d.publish(d.active, r.held, s.version, s.ranges)
}

// write writes a memtable to tables.
func (r *replay) write(m *memoryTable, filter recordFilter) error {
	it := m.table.NewIter()
	err := r.builder.run(it, filter, nil)
	it.Close()
	if err == nil {
		err = r.builder.finish()
	}
	if err == nil {
		err = r.db.fs.SyncDir(r.db.dir)
	}
	return err
}

// wait waits for the table that is being written, if there is one.
func (r *replay) wait() error {
	if !r.writing {
		return nil
	}
	r.writing = false
	return <-r.result
}

// progress tracks the replay for log messages and metrics.
type progress struct {
	total, done     int64
	began, reported time.Time
}

// progressInterval is the time between log messages of a long replay.
const progressInterval = time.Second

func (p *progress) begin(d *DB, numbers []uint64) error {
	p.began = time.Now()
	p.reported = p.began
	for _, n := range numbers {
		info, err := d.fs.Stat(d.name(logName(n)))
		if err != nil {
			return err
		}
		p.total += max(0, info.Size-wal.HeaderSize)
	}
	return nil
}

// add adds bytes to the replayed part of the logs.
func (p *progress) add(d *DB, bytes int64) {
	p.done += bytes
	if now := time.Now(); now.Sub(p.reported) >= progressInterval {
		p.reported = now
		d.logger.Info().Int64("bytes", p.done).Int64("of", p.total).Int64("bytes_per_second", p.rate(now)).Msg("replaying the log")
	}
}

func (p *progress) rate(now time.Time) int64 {
	return int64(float64(p.done) / max(now.Sub(p.began).Seconds(), 1e-3))
}

func (p *progress) end(d *DB) {
	now := time.Now()
	d.metrics.replayed.Store(p.done)
	d.metrics.replayTime.Store(int64(now.Sub(p.began)))
	if p.done > 0 {
		d.logger.Info().Int64("bytes", p.done).Dur("took_ms", now.Sub(p.began)).Int64("bytes_per_second", p.rate(now)).Msg("the log was replayed")
	}
}
