package sstable

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"kvstore/storage/budget"
	"kvstore/storage/corrupt"
	"kvstore/storage/internal/cache"
	"kvstore/storage/vfs"
)

// ReaderOptions are the options of a Reader.
type ReaderOptions struct {
	// Cache is the block cache. Without one, every access reads the block from the file.
	Cache *cache.Cache
	// FileNum identifies the file in the cache. It must never be reused for another file.
	FileNum uint64
	// Name is the file's name in errors.
	Name string
	// Decoder is shared by several readers. If it is nil, the reader has its own.
	Decoder *Decoder
	// Hot gives this table's partitions the higher limit for pinning. It is set for tables that
	// most reads consult.
	Hot bool
}

// File is the file of a table.
type File interface {
	io.ReaderAt
	io.Closer
}

// Reader reads one table.
type Reader struct {
	file    File
	size    uint64
	options ReaderOptions
	decoder *Decoder
	info    Info
	footer  footer
	ranges  []RangeDel
	held    cache.Handle // the memory of top
	top     block
	parts   []part // the partitions, by their row in top
	bounds  bounds // the key bounds of parts

	headBytes int64
	openError *corrupt.Error // set by OpenDamaged
}

// Open reads the footer and the top index of a table of size bytes. On success the reader owns the
// file; after an error the caller still does.
func Open(f File, size int64, o ReaderOptions) (*Reader, error) {
	r := &Reader{file: f, size: uint64(size), options: o, decoder: o.Decoder}
	if r.decoder == nil {
		r.decoder = new(Decoder)
	}
	if err := r.open(); err != nil {
		r.held.Release()
		return nil, err
	}
	return r, nil
}

func (r *Reader) open() error {
	if r.size < footerSize {
		return r.damage(0, "shorter than a footer")
	}
	var err error
	if r.footer, err = r.readFooter(); err != nil {
		return err
	}
	properties, err := r.readBlock(r.footer.properties, nil, false, awaitMemory)
	if err != nil {
		return err
	}
	if !r.info.parse(properties.Data(), r.footer.format) {
		return r.damage(r.footer.properties.offset, "the properties cannot be read")
	}
	r.info.Size = int64(r.size)
	// The top index is held until Close. Its memory counts as the cache's, but it is not published,
	// so the cache does not find it.
	if r.held, err = r.readBlock(r.footer.top, r.options.Cache, false, awaitMemory); err != nil {
		return err
	}
	var ok bool
	if r.top, ok = parseBlock(r.held.Data()); !ok {
		return r.damage(r.footer.top.offset, "the top index cannot be read")
	}
	if err := r.decodeTopIndex(); err != nil {
		return err
	}
	return r.readRanges()
}

// readFooter reads the footer from the file.
func (r *Reader) readFooter() (f footer, err error) {
	var tail [footerSize]byte
	end := r.size - footerSize
	if err := r.readAt(r.file, tail[:], end); err != nil {
		return f, err
	}
	if reason := f.parse(tail[:], end); reason != "" {
		return f, r.damage(end, reason)
	}
	if !f.isKnown() {
		return f, corrupt.Newer(r.options.Name, "table format %d", f.format)
	}
	return f, nil
}

// decodeTopIndex decodes the rows of the top index once, for all later reads.
func (r *Reader) decodeTopIndex() error {
	r.parts = make([]part, r.top.n)
	largest := make([]uint64, r.top.n)
	for i := range r.parts {
		v, ok := r.top.row(i)
		if !ok || !r.parts[i].parse(v.value, r.info.hasHeads, r.size-footerSize) {
			return r.damage(r.footer.top.offset, "a row of the top index cannot be read")
		}
		r.headBytes += int64(r.parts[i].headsLength)
		largest[i] = Prefix(slices.Concat(r.top.prefix, v.suffix))
	}
	r.bounds = newBounds(Prefix(r.info.Smallest), largest)
	return nil
}

func (r *Reader) readRanges() error {
	if r.footer.ranges.length == 0 {
		return nil
	}
	h, err := r.readBlock(r.footer.ranges, nil, false, awaitMemory)
	if err != nil {
		return err
	}
	b, ok := parseBlock(h.Data())
	for i := 0; ok && i < b.n; i++ {
		var v rowView
		if v, ok = b.row(i); ok {
			r.ranges = append(r.ranges, RangeDel{slices.Concat(b.prefix, v.suffix), bytes.Clone(v.value), v.seq})
		}
	}
	if !ok {
		return r.damage(r.footer.ranges.offset, "the range deletions cannot be read")
	}
	return nil
}

// Info describes the table.
func (r *Reader) Info() Info { return r.info }

// Close closes the file. All iterators must be closed, and no other call may be running.
func (r *Reader) Close() error {
	r.unpin()
	r.held.Release()
	if r.options.Decoder == nil {
		r.decoder.Close()
	}
	if err := r.file.Close(); err != nil {
		return fmt.Errorf("close table %s: %w", r.options.Name, err)
	}
	return nil
}

// child returns the handle in row i of an index. at is the handle of the index itself, for errors.
func (r *Reader) child(index *block, i int, at handle) (handle, error) {
	v, ok := index.row(i)
	if !ok {
		return handle{}, r.damage(at.offset, "a row of the index cannot be read")
	}
	h, ok := parseHandle(v.value, r.size-footerSize)
	if !ok {
		return handle{}, r.damage(at.offset, "a row of the index points outside the file")
	}
	return h, nil
}

// block returns a block from the cache, or reads it from the file into the cache.
func (r *Reader) block(h handle, cachedOnly bool) (cache.Handle, error) {
	return r.reservedBlock(h, cachedOnly, awaitMemory)
}

// LookupCopies is how often a value that is looked up is held: by the engine, in a message or a merge, and
// in the reply.
const LookupCopies = 3

// reserveForLookup reserves for a block as it is stored, for its contents, and for the value in it.
func reserveForLookup(block int) error { return budget.Reserve((2 + LookupCopies) * block) }

// awaitMemory gives requests time to end before an iterator reads a block. Its work cannot be refused.
func awaitMemory(block int) error {
	_ = budget.Await(context.Background(), 2*block)
	return nil
}

// reservedBlock is block that calls reserve before it reads a large one.
func (r *Reader) reservedBlock(h handle, cachedOnly bool, reserve func(block int) error) (cache.Handle, error) {
	c := r.options.Cache
	if cachedOnly && h.length > maxTryGetBlock {
		return cache.Handle{}, errNotReady
	}
	if c != nil {
		if held, ok := c.Get(r.options.FileNum, h.offset); ok {
			return held, nil
		}
	}
	if cachedOnly && (c == nil || h.length > maxResident) {
		return cache.Handle{}, errNotReady
	}
	held, err := r.readBlock(h, c, cachedOnly, reserve)
	if err != nil || c == nil {
		return held, err
	}
	return c.Publish(held), nil
}

// maxTryGetBlock is the maximum length of a block that TryGet reads, because it copies the value.
const maxTryGetBlock = 256 << 10

// maxResident is the maximum length, stored and decoded, of a block that TryGet reads from the page
// cache. That takes some ten microseconds.
const maxResident = 64 << 10

// readBlock reads a block from the file into memory of the cache, or of the Go heap if c is nil.
// With residentOnly it returns errNotReady if the block is not in the page cache.
func (r *Reader) readBlock(h handle, c *cache.Cache, residentOnly bool, reserve func(block int) error) (cache.Handle, error) {
	if h.length > budget.Large && !residentOnly {
		if err := reserve(int(h.length)); err != nil {
			return cache.Handle{}, err
		}
	}
	buf, _ := r.decoder.scratch.Get().(*[]byte)
	if buf == nil {
		buf = new([]byte)
	}
	defer r.recycle(buf)
	if cap(*buf) < int(h.length) {
		*buf = make([]byte, h.length)
	}
	sealed := (*buf)[:h.length]
	if residentOnly {
		if !vfs.ReadResident(r.file, sealed, int64(h.offset)) {
			return cache.Handle{}, errNotReady
		}
	} else if err := r.readAt(r.file, sealed, h.offset); err != nil {
		return cache.Handle{}, err
	}
	stored, kind, length, err := unseal(h.offset, sealed)
	if err != nil {
		return cache.Handle{}, r.damage(h.offset, err.Error())
	}
	if residentOnly && length > maxResident {
		return cache.Handle{}, errNotReady
	}
	if length > max(budget.Large, 2*int(h.length)) { // it is well compressed
		if err := reserve(length); err != nil {
			return cache.Handle{}, err
		}
	}
	var held cache.Handle
	if c != nil {
		held = c.Alloc(r.options.FileNum, h.offset, length)
	} else {
		held = cache.Heap(length)
	}
	if err := r.decode(h, held.Data(), stored, kind); err != nil {
		held.Release()
		return cache.Handle{}, err
	}
	return held, nil
}

// decode decompresses the block at h into dst. The caller has verified the checksum.
func (r *Reader) decode(h handle, dst, stored []byte, kind byte) error {
	if kind > lastCompression {
		return corrupt.Newer(r.options.Name, "compression %d of the block at offset %d", kind, h.offset)
	}
	if err := r.decoder.decode(dst, stored, kind); err != nil {
		return r.damage(h.offset, err.Error())
	}
	return nil
}

func (r *Reader) recycle(buf *[]byte) {
	if cap(*buf) <= keepBuffer {
		r.decoder.scratch.Put(buf)
	}
}

// readAt fills buf from the table's file. It reports a file that ends too early, cannot be read or is gone as damage.
func (r *Reader) readAt(file io.ReaderAt, buf []byte, offset uint64) error {
	n, err := file.ReadAt(buf, int64(offset))
	switch {
	case n == len(buf):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return r.damage(offset, "the file ends too early")
	case isUnreadable(err):
		return corrupt.Unreadable(r.options.Name, int64(offset), err)
	}
	return fmt.Errorf("read table %s at offset %d: %w", r.options.Name, offset, err)
}

func (r *Reader) damage(offset uint64, reason string) error {
	return &corrupt.Error{File: r.options.Name, Offset: int64(offset), Reason: reason}
}
