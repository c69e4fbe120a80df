package sstable

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"kvstore/storage/internal/cache"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/vfs"
)

const (
	// DefaultBlockSize is one page of most disks, so that a point read usually reads one page.
	DefaultBlockSize = 4 << 10
	// DefaultBloomBits gives a false positive rate of about 1 %.
	DefaultBloomBits = 10

	// partitionBlocks is the number of data blocks that one partition indexes. With blocks of 4 KiB
	// a partition has about 8 KiB.
	partitionBlocks = 128

	// writeSize is the minimum size of one write to the file, except for the last.
	writeSize = 256 << 10
	// writebackSize is the amount of written data after which the writer asks the system to start
	// writeback.
	writebackSize = 1 << 20
)

// WriterOptions are the options of a Writer. The zero value is valid.
type WriterOptions struct {
	// BlockSize is the maximum length of a data block with several records, in bytes. 0 means
	// DefaultBlockSize.
	BlockSize int
	// Compression is s2 (also ""), zstd or none.
	Compression string
	// BloomBitsPerKey is the size of the filter. 0 means DefaultBloomBits, and a negative number no
	// filter.
	BloomBitsPerKey int
	// Cache, if not nil, receives each data block when it is written. FileNum identifies the file
	// in the cache.
	Cache   *cache.Cache
	FileNum uint64
	// Heads, if not nil, gives the table head blocks and tags.
	Heads Heads
	// IsValues makes it a value table.
	IsValues bool
}

// Writer writes one table. After an error of any method the file is unusable.
type Writer struct {
	file    vfs.File
	options WriterOptions
	encoder *encoder
	info    Info
	ranges  []RangeDel
	lastSeq uint64
	anySeq  bool // info.MinSeq and info.MaxSeq are set

	data, index, top blockBuilder
	heads            headBuilder
	last             []byte // the last key added
	// pending is the last finished data block. It is not in the index yet, because its separator
	// depends on the next key.
	pending    handle
	hasPending bool
	isSole     bool     // the pending block is one large record
	hashes     []uint64 // of the keys in the open partition

	offset uint64 // where the next block begins
	// inFile is the number of bytes written to the file, and writeback the number of those for
	// which writeback has started.
	inFile, writeback int64
	// out holds the blocks that are not written to the file yet. Blocks are built, compressed and
	// sealed at its end.
	out []byte
	err error
}

// NewWriter returns a writer for an empty file. The caller closes the file.
func NewWriter(f vfs.File, o WriterOptions) *Writer {
	if o.BlockSize <= 0 {
		o.BlockSize = DefaultBlockSize
	}
	if o.BloomBitsPerKey == 0 {
		o.BloomBitsPerKey = DefaultBloomBits
	}
	w := &Writer{file: f, options: o, heads: headBuilder{heads: o.Heads}}
	w.info.IsValues, w.info.hasHeads = o.IsValues, o.Heads != nil
	w.encoder, w.err = newEncoder(o.Compression)
	return w
}

// EstimatedSize returns the approximate length of the file so far, in bytes.
func (w *Writer) EstimatedSize() int64 { return int64(w.offset) + int64(w.data.size()) }

// Referenced returns Info.Referenced so far.
func (w *Writer) Referenced() int64 { return w.info.Referenced }

// Add appends a record. The caller passes records ordered by key ascending and sequence number
// descending.
func (w *Writer) Add(key []byte, seq uint64, kind entry.Kind, value []byte) error {
	if w.err != nil {
		return w.err
	}
	same := false
	if w.info.Entries > 0 {
		c := bytes.Compare(w.last, key)
		if same = c == 0; c > 0 || same && w.lastSeq <= seq {
			return w.fail(fmt.Errorf("add to table: record %x/%d is not after %x/%d", key, seq, w.last, w.lastSeq))
		}
	}
	if len(w.data.rows) > 0 && !w.fits(key, value) {
		w.finishData()
	}
	if len(w.data.rows) == 0 {
		w.indexPending(key)
		// The record may start a new partition, whose filter needs the key too.
		same = false
	}
	if !same && w.options.BloomBitsPerKey > 0 {
		w.hashes = append(w.hashes, keyHash(key))
	}
	w.data.add(key, seq, kind, value)
	if w.options.Heads != nil {
		w.heads.add(key, seq, kind, value)
	}
	if w.info.Entries == 0 {
		w.info.Smallest = bytes.Clone(key)
	}
	w.last, w.lastSeq = append(w.last[:0], key...), seq
	w.info.Entries++
	switch kind {
	case entry.KindDelete:
		w.info.Deletes++
	case entry.KindRef:
		w.info.Referenced += int64(values.ParseRef(value).Length)
	}
	w.countSeq(seq)
	return w.err
}

func (w *Writer) fits(key, value []byte) bool {
	return w.data.size()+len(key)+len(value)+rowOverhead <= w.options.BlockSize
}

// Shares reports whether a record should join those of the open block: it fits, and the block will be compressed.
// Otherwise a reader would only get more bytes from the disk. If so, Add keeps the block open.
func (w *Writer) Shares(key, value []byte) bool {
	return w.err == nil && w.encoder.kind != compressNone && w.encoder.toSkip == 0 && w.fits(key, value)
}

// EndBlock follows Add. It ends the open block, and returns its position for Reader.GetIn.
func (w *Writer) EndBlock() (values.Block, error) {
	if w.err == nil {
		w.finishData()
	}
	return values.Block{Offset: w.pending.offset, Length: w.pending.length}, w.err
}

func (w *Writer) countSeq(seq uint64) {
	if !w.anySeq {
		w.info.MinSeq, w.anySeq = seq, true
	}
	w.info.MinSeq, w.info.MaxSeq = min(w.info.MinSeq, seq), max(w.info.MaxSeq, seq)
}

// Finish writes the rest of the table and syncs the file. A table may be empty.
func (w *Writer) Finish() (Info, error) {
	if w.err != nil {
		return Info{}, w.err
	}
	w.info.Largest = bytes.Clone(w.last)
	if len(w.data.rows) > 0 {
		w.finishData()
	}
	w.indexPending(nil)
	if len(w.index.rows) > 0 {
		w.finishPartition()
	}
	f := footer{format: w.info.format()}
	f.top = w.seal(w.top.finish(w.out))
	f.ranges = w.writeRanges()
	f.properties = w.seal(w.info.appendTo(w.out))
	start := len(w.out)
	w.out = f.append(w.out)
	w.offset += uint64(len(w.out) - start)
	w.toFile()
	if w.err == nil {
		if err := w.file.Sync(); err != nil {
			w.fail(fmt.Errorf("sync table: %w", err))
		}
	}
	if w.err != nil {
		return Info{}, w.err
	}
	w.info.Size = int64(w.offset)
	w.err = errors.New("the table is finished")
	return w.info, nil
}

// writeRanges writes the range deletions and extends the table's bounds to include them.
func (w *Writer) writeRanges() handle {
	if len(w.ranges) == 0 {
		return handle{}
	}
	sortRanges(w.ranges)
	var b blockBuilder
	for i := range w.ranges {
		d := &w.ranges[i]
		if w.info.Entries == 0 && i == 0 || bytes.Compare(d.Lo, w.info.Smallest) < 0 {
			w.info.Smallest = d.Lo
		}
		if bytes.Compare(d.Hi, w.info.Largest) > 0 {
			w.info.Largest = d.Hi
		}
		b.add(d.Lo, d.Seq, entry.KindDelete, d.Hi)
	}
	w.info.Ranges = uint64(len(w.ranges))
	return w.seal(b.finish(w.out))
}

// largeRecord is the size above which a lookup of an absent key must not read a block of one record.
const largeRecord = 32 << 10

// finishData finishes the open data block.
func (w *Writer) finishData() {
	start := len(w.out)
	w.isSole = len(w.data.rows) == 1 && w.data.size() > largeRecord
	out := w.data.finish(w.out)
	if w.options.Cache != nil {
		w.options.Cache.Put(w.options.FileNum, w.offset, out[start:])
	}
	w.pending = w.written(w.encoder.sealData(out, start, w.offset))
	w.hasPending = true
	w.data.reset()
}

// indexPending adds the pending data block to the index. next is the key after the block, or nil at
// the end of the table.
func (w *Writer) indexPending(next []byte) {
	if !w.hasPending {
		return
	}
	w.hasPending = false
	var value [20]byte
	key, mark := separator(w.last, next), uint64(0)
	if w.isSole {
		key, mark = w.last, soleKey
	}
	w.index.add(key, mark, entry.KindSet, appendHandle(value[:0], w.pending))
	if len(w.index.rows) >= partitionBlocks {
		w.finishPartition()
	}
}

func (w *Writer) finishPartition() {
	suffix := w.finishHeads(make([]byte, 0, headsSuffix))
	h := w.seal(w.index.finish(appendFilter(w.out, w.hashes, max(w.options.BloomBitsPerKey, 0))))
	w.hashes = w.hashes[:0]
	last := w.index.key(len(w.index.rows) - 1)
	var value [20]byte
	w.top.add(last, 0, entry.KindSet, append(appendHandle(value[:0], h), suffix...))
	w.index.reset()
}

// soleKey is the sequence number of an index row whose block has no key but that of the row.
const soleKey = 1

// separator returns a short key that is at or after a. It is before b unless b is nil or equal to
// a.
func separator(a, b []byte) []byte {
	if n := commonPrefix(a, b) + 1; n < len(b) && n < len(a) {
		return b[:n]
	}
	return a
}

// seal turns the contents that out has beyond w.out into a block.
func (w *Writer) seal(out []byte) handle {
	return w.written(w.encoder.seal(out, len(w.out), w.offset))
}

// written replaces w.out by out, which has one more block at its end. It writes out to the file if
// there is enough data.
func (w *Writer) written(out []byte) handle {
	h := handle{w.offset, uint32(len(out) - len(w.out))}
	w.offset += uint64(h.length)
	w.out = out
	if len(out) >= writeSize {
		w.toFile()
	}
	return h
}

func (w *Writer) toFile() {
	data := w.out
	if w.out = data[:0]; cap(data) > keepBuffer {
		w.out = nil
	}
	if w.err != nil || len(data) == 0 {
		return
	}
	n, err := w.file.Write(data)
	if err == nil && n < len(data) {
		err = io.ErrShortWrite
	}
	if err != nil {
		w.fail(fmt.Errorf("write table: %w", err))
		return
	}
	w.inFile += int64(n)
	if w.inFile-w.writeback >= writebackSize {
		vfs.StartWriteback(w.file, w.writeback, w.inFile-w.writeback)
		w.writeback = w.inFile
	}
}

func (w *Writer) fail(err error) error {
	w.err = err
	return err
}
