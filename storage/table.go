package storage

import (
	"bytes"
	"errors"
	"runtime"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/manifest"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

// getIn looks up key in one table at the sequence number seq. Records older than deleted are hidden.
// known reports whether the table decides the result, and live whether the key has a value.
func (s *readState) getIn(t *table, dst, key []byte, seq, deleted uint64, io bool) (value []byte, live, known, ready bool, err error) {
	r, known, ready, err := t.newest(dst, key, seq, io)
	if known && r.kind == entry.KindRef && r.seq >= deleted {
		ref := values.ParseRef(r.value[len(dst):])
		if r, ready, err = s.resolve(len(dst), key, r, io); io {
			s.dropValue(ref, key)
		}
	}
	if !known || r.kind != entry.KindSet || r.seq < deleted {
		return dst, false, known, ready, err
	}
	if len(r.value)-len(dst) > maxTryGetValue && seq >= t.MaxSeq {
		t.long.noteLong(key, r.value[len(dst):], r.seq)
	}
	return r.value, true, true, ready, nil
}

// SetMaxOpenTables changes Options.MaxOpenTables.
func (d *DB) SetMaxOpenTables(n int) { d.files.SetLimit(n) }

// openTable opens a table of the manifest.
func (d *DB) openTable(m manifest.Table) (*table, error) {
	name := d.name(tableName(m.Number))
	f, size, err := d.files.Open(name)
	if err != nil {
		return nil, err
	}
	if size != m.Size {
		err = corrupt.New(name, size, "the table has %d bytes, but the manifest says %d", size, m.Size)
	}
	var r *sstable.Reader
	if err == nil {
		r, err = sstable.Open(f, size, d.readerOptions(m))
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return newTable(m, r), nil
}

// openDamagedTable opens a table on which openTable has failed with damage. It serves only until it is salvaged.
func (d *DB) openDamagedTable(m manifest.Table, damage *CorruptError) (*table, error) {
	o := d.readerOptions(m)
	f, _, err := d.files.Open(o.Name)
	if err != nil {
		return nil, err
	}
	info := sstable.Info{Size: m.Size, Smallest: m.Smallest, Largest: m.Largest, MinSeq: m.MinSeq, MaxSeq: m.MaxSeq, Entries: m.Entries}
	return newTable(m, sstable.OpenDamaged(f, info, damage, o)), nil
}

func (d *DB) readerOptions(m manifest.Table) sstable.ReaderOptions {
	name := d.name(tableName(m.Number))
	return sstable.ReaderOptions{Cache: d.cache, Decoder: &d.decoder, FileNum: m.Number, Name: name, Hot: m.Level <= 1 || m.Referenced > 0}
}

func newTable(m manifest.Table, r *sstable.Reader) *table {
	t := &table{Table: m, reader: r}
	t.refs.Store(1)
	t.live.Store(m.Values.Live)
	return t
}

// level0BloomBits gives a tenth of the usual false positives, because a read asks all tables of level 0.
const level0BloomBits = 16

// builder writes the records of a flush or compaction to tables of one level.
type builder struct {
	db    *DB
	level int
	// cutter decides where a table ends, except in level 0.
	cutter compaction.Cutter
	// splitLevel0 applies cutter to level 0 too, so that each table can be rewritten with little
	// space.
	splitLevel0 bool
	// cacheBlocks puts the blocks into the cache when they are written.
	cacheBlocks bool
	// uncached drops each finished table from the page cache.
	uncached bool
	// pacer makes the work pause in favour of clients. It is nil if a caller waits for the work.
	pacer *pacer
	// minFree is the free disk space required to start a table, or 0 for no check.
	minFree int64
	// apart takes the long values, or is nil.
	apart *separator
	// mover replaces references by their values, or is nil.
	mover *mover
	// released collects the references that it replaces, and that the filter drops.
	released releases

	valueBytes   int64 // of the open table
	number       uint64
	file         vfs.File
	writer       *sstable.Writer
	last         []byte
	appliedRange uint64
	done         []*table
	bytes        int64
}

// build writes the records that filter keeps to tables, and returns them open and durable, value
// tables last. After an error it removes them.
func (b *builder) build(it entry.Iterator, filter recordFilter, stop <-chan struct{}) ([]*table, error) {
	return b.end(b.run(it, filter, stop))
}

// end is the rest of build, after the records were written with the result err.
func (b *builder) end(err error) ([]*table, error) {
	if err == nil {
		err = b.finish()
	}
	if a := b.apart; a != nil && err == nil {
		err = a.finish()
		b.done, b.bytes, a.done = append(b.done, a.done...), b.bytes+a.bytes, nil
	}
	if err == nil && len(b.done) > 0 {
		// The names must be durable before the manifest refers to them.
		err = b.db.fs.SyncDir(b.db.dir)
	}
	if err != nil {
		b.abandon()
		if _, failed := errors.AsType[*vfs.SyncError](err); failed && !vfs.IsFull(err) {
			// Other tables and other names in the directory may be lost too.
			err = b.db.refusePermanently(err)
		}
		return nil, err
	}
	return b.done, nil
}

func (b *builder) run(it entry.Iterator, filter recordFilter, stop <-chan struct{}) error {
	// After each step, which takes about 50 µs, the work may stop or pause. Every yieldSteps steps
	// it yields the processor, because the Go scheduler alone would let an event loop wait for up
	// to ten milliseconds. The yield costs two thread switches if this goroutine has a thread of
	// its own.
	const (
		stepRecords, stepBytes = 128, 64 << 10
		yieldSteps             = 16
		progressBytes          = 4 << 10
	)
	b.appliedRange = filter.appliedRange
	n, written, steps, inStep := 0, 0, 0, 0
	for ok := it.First(); ok; ok = it.Next() {
		if n++; n%stepRecords == 0 || inStep >= stepBytes {
			select {
			case <-stop:
				return ErrClosed
			default:
			}
			if err := b.pacer.rest(n, b.busiestFile(), stop); err != nil {
				return err
			}
			if steps, inStep = steps+1, 0; steps%yieldSteps == 0 {
				runtime.Gosched()
			}
		}
		key := it.Key()
		if keeps, err := filter.keeps(key, it.Seq(), it.Kind()); err != nil {
			return err
		} else if !keeps {
			b.released.note(it, filter.Filter != nil && filter.IsRangeDeleted(it.Seq()))
			continue
		}
		if b.writer != nil && b.endsBefore(key) {
			if err := b.finish(); err != nil {
				return err
			}
		}
		kind, value, err := b.mover.record(it, &b.released)
		if err == nil {
			err = b.add(key, it.Seq(), kind, value)
		}
		if err != nil {
			return err
		}
		b.last = append(b.last[:0], key...)
		inStep += len(value)
		if written += len(key) + len(value); written >= progressBytes {
			written = 0
			b.db.metrics.progress.Add(1)
		}
	}
	return it.Err()
}

// add adds a record to the open table, or to a new one.
func (b *builder) add(key []byte, seq uint64, kind entry.Kind, value []byte) error {
	if b.writer == nil {
		if err := b.begin(); err != nil {
			return err
		}
	}
	if b.apart != nil {
		return b.addApart(key, seq, kind, value)
	}
	return b.write(key, seq, kind, value)
}

// write adds a record to the open table as it is.
func (b *builder) write(key []byte, seq uint64, kind entry.Kind, value []byte) error {
	b.valueBytes += int64(len(value))
	return b.writer.Add(key, seq, kind, value)
}

// busiestFile returns the open file that probably gets most bytes, or nil.
func (b *builder) busiestFile() vfs.File {
	if b.apart != nil && b.apart.valueBytes > b.valueBytes {
		return b.apart.file
	}
	return b.file
}

// referencedShare divides the values to which a table refers, where they count towards its size. So tables of
// references are few, but small enough to be read whole for a sample.
const referencedShare = 8

// endsBefore reports whether the open table must end before key. All records of a key stay in one
// table, because lookups below level 0 rely on it.
func (b *builder) endsBefore(key []byte) bool {
	splits := b.level > 0 && b.level != valueLevel || b.splitLevel0
	return splits && !bytes.Equal(b.last, key) && b.cutter.Before(key, b.writer.EstimatedSize()+b.writer.Referenced()/referencedShare)
}

func (b *builder) begin() error {
	b.db.metrics.progress.Add(1)
	if b.minFree > 0 && b.db.freeSpace() < b.minFree {
		return errNoSpace
	}
	b.number = b.db.nextFile.Add(1) - 1
	f, err := b.db.fs.Create(b.db.name(tableName(b.number)))
	if err != nil {
		return err
	}
	b.file, b.valueBytes = f, 0
	o := sstable.WriterOptions{BlockSize: b.db.options.BlockSize, Compression: b.db.options.Compression}
	if b.level == 0 {
		// Flushed tables are soon merged into lower levels. Until then the time for compression
		// matters more than the space.
		o.Compression = "none"
	}
	if b.level == valueLevel {
		o.IsValues, o.BloomBitsPerKey = true, -1
	} else if b.db.options.Heads != nil {
		o.Heads = b.db.options.Heads
		if b.level == 0 {
			o.BloomBitsPerKey = level0BloomBits
		}
	}
	if b.cacheBlocks {
		o.Cache, o.FileNum = b.db.cache, b.number
	}
	b.writer = sstable.NewWriter(f, o)
	return nil
}

// finish syncs the open table and opens it for reading.
func (b *builder) finish() error {
	if b.writer == nil {
		return nil
	}
	if err := b.endValueBlock(); err != nil {
		return err
	}
	info, err := b.writer.Finish()
	b.writer = nil
	if closed := b.file.Close(); err == nil {
		err = closed
	}
	if b.file = nil; err == nil {
		var t *table
		if t, err = b.db.openTable(b.describe(&info)); err == nil {
			t.appliedRange = b.appliedRange
			b.done = append(b.done, t)
			b.bytes += info.Size
			if err = plainReadError(t.reader.Warm()); b.uncached {
				t.reader.Uncache()
			}
			return err
		}
	}
	b.db.cleaner.remove(b.db.name(tableName(b.number)))
	return plainReadError(err)
}

// describe returns the manifest's entry for the table that was just finished.
func (b *builder) describe(info *sstable.Info) manifest.Table {
	m := manifest.Table{
		Number: b.number, Level: b.level, Size: info.Size, MinSeq: info.MinSeq, MaxSeq: info.MaxSeq,
		Entries: info.Entries, Deletes: info.Deletes, Smallest: info.Smallest, Largest: info.Largest, Referenced: info.Referenced,
	}
	if info.IsValues {
		m.Values = values.Extent{First: b.number, Last: b.number, Bytes: b.valueBytes, Live: b.valueBytes}
	}
	return m
}

// abandon removes the written tables.
func (b *builder) abandon() {
	if b.apart != nil {
		b.apart.held, b.apart.heldBytes = nil, nil
		b.apart.abandon()
	}
	if b.writer != nil {
		b.writer = nil
		// The build has already failed, and the file is removed.
		_ = b.file.Close()
		b.db.cleaner.remove(b.db.name(tableName(b.number)))
	}
	b.db.dropTables(b.done)
	b.done = nil
}
