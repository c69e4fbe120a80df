package sstable

import (
	"kvstore/storage/internal/values"
	"kvstore/storage/vfs"
)

// BlockOf returns the data block that may have a key. It reports no errors, because a read of the key meets them too.
func (r *Reader) BlockOf(key []byte) (_ values.Block, ok bool) {
	_, data, _, err := r.locate(key, false)
	return values.Block{Offset: data.offset, Length: data.length}, err == nil && data.length > 0
}

// Preload asks the system to read a part of the table into its page cache.
func (r *Reader) Preload(offset, length int64) { vfs.Preload(r.file, offset, length) }

// Drop asks the system to drop a part of the table from its page cache.
func (r *Reader) Drop(offset, length int64) { vfs.Drop(r.file, offset, length) }

// An iterator reads ahead once it has passed aheadFrom bytes, and then twice as much as it has passed, up to mostAhead.
const aheadFrom, mostAhead = 2 * DefaultBlockSize, 128 << 10

// readAhead does for an iterator what the system does not do for a file of random reads.
type readAhead struct {
	first, next uint64 // the bounds of the blocks that it has read in a row
	loaded      uint64 // the end of what it has asked for
}

// before precedes the read of a data block. Indexes and heads lie between the blocks, so a row may have gaps.
func (a *readAhead) before(r *Reader, h handle) {
	if h.offset < a.next || h.offset > a.next+mostAhead || a.next == 0 {
		*a = readAhead{first: h.offset}
	}
	a.next = h.offset + uint64(h.length)
	if passed := h.offset - a.first; passed >= aheadFrom && a.next > a.loaded {
		length := min(2*passed, mostAhead)
		a.loaded = h.offset + length
		vfs.ReadAhead(r.file, int64(h.offset), int64(length))
	}
}
