package sstable

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/entry"
)

// OpenDamaged returns a reader for a table on which Open has failed with damage. info needs the size, the bounds of
// keys and sequence numbers, and the number of entries. The reader owns the file.
//
// The table appears as one damaged partition. So lookups and iterators fail, and a Salvage finds the data blocks.
// Range deletions are not found.
func OpenDamaged(f File, info Info, damage *corrupt.Error, o ReaderOptions) *Reader {
	r := &Reader{file: f, size: uint64(info.Size), options: o, decoder: cmp.Or(o.Decoder, new(Decoder)), info: info, openError: damage}
	var top blockBuilder
	top.add(info.Largest, 0, entry.KindSet, nil)
	r.top, _ = parseBlock(top.finish(nil)) // it was just built
	r.parts = []part{{at: handle{r.size - footerSize, footerSize}, tags: AllTags}}
	r.bounds = newBounds(Prefix(info.Smallest), []uint64{Prefix(info.Largest)})
	return r
}

// pageSize is the unit in which a walk reads. A bad sector makes the system fail the read of its page.
const pageSize = 4 << 10

// walk finds data blocks without their index. A block ends where the checksum of its bytes follows.
//
// A walk ends at the first damaged block. Behind it, a head block could pass for the records that it describes.
type walk struct {
	scan    scan
	at, end uint64 // the part of the file that is left

	index   blockBuilder // of the data blocks found
	entries uint64
	last    position // of the last record found
	first   position // of the first record of the present partition
	firstAt handle   // the block of that record; zero between two partitions
}

// position is the place of a record in the order of a table.
type position struct {
	key []byte
	seq uint64
}

func (p position) compare(q position) int {
	return cmp.Or(bytes.Compare(p.key, q.key), cmp.Compare(q.seq, p.seq))
}

// walkPartition finds the data blocks of a row in the top index. Its errors are not damage.
func (r *Reader) walkPartition(top int, probe func() error) (*walk, error) {
	w := &walk{scan: scan{r: r, probe: probe, noReadAhead: true}, end: r.parts[top].heads().offset}
	if top > 0 {
		w.at = r.parts[top-1].at.offset + uint64(r.parts[top-1].at.length)
	}
	for !w.isComplete() {
		h, contents, err := w.nextBlock()
		if err != nil || h.length == 0 || !w.take(h, contents) {
			return w, err
		}
		w.at += uint64(h.length)
	}
	return w, nil
}

// isComplete reports whether the walk has found all data blocks.
func (w *walk) isComplete() bool {
	if r := w.scan.r; r.openError != nil {
		return w.entries == r.info.Entries
	}
	return w.at == w.end
}

// nextBlock returns the block that begins at w.at, or a zero handle if it is damaged.
func (w *walk) nextBlock() (handle, []byte, error) {
	var page [pageSize]byte
	var tail uint64 // the last eight bytes, which in a trailer are the length and the checksum
	table, sum := castagnoli(), ^blockSum(w.at, nil)
	for at, end := w.at, min(w.end, w.at+maxBlock+trailerSize); at < end; {
		n, err := w.scan.file().ReadAt(page[:min(pageSize-at%pageSize, end-at)], int64(at))
		for _, b := range page[:n] {
			if at++; at-w.at > 4 { // the sum stays four bytes behind
				sum = table[byte(sum)^byte(tail>>32)] ^ sum>>8
			}
			kind := byte(tail)
			if tail = tail>>8 | uint64(b)<<56; uint32(tail>>32) != ^sum || kind > lastCompression {
				continue
			}
			h := handle{w.at, uint32(at - w.at)}
			if contents, err := w.scan.block(h, &w.scan.data); !corrupt.Is(err) {
				return h, contents, err
			}
		}
		if errors.Is(err, io.EOF) || isUnreadable(err) {
			break
		} else if err != nil {
			return handle{}, nil, err
		}
	}
	return handle{}, nil, nil
}

// take adds a data block to the index, and passes over a partition or a head block. It returns false for a block
// that the table cannot have at this place.
func (w *walk) take(h handle, contents []byte) bool {
	if p, ok := parsePartition(contents); ok && p.index.n > 0 {
		if child, err := w.scan.r.child(&p.index, 0, h); err == nil && child == w.firstAt {
			w.firstAt = handle{}
			return true
		}
	}
	b, ok := parseBlock(contents)
	if !ok || b.n == 0 {
		return false
	}
	first, hasFirst := w.positionOf(&b, 0)
	last, hasLast := w.positionOf(&b, b.n-1)
	if !hasFirst || !hasLast {
		return false
	}
	if w.entries > 0 && first.compare(w.last) <= 0 {
		return first.compare(w.first) == 0 // a head block repeats the rows of its partition
	}
	if h.offset == 0 && !bytes.Equal(first.key, w.scan.r.info.Smallest) {
		return false
	}
	if w.firstAt.length == 0 {
		w.first, w.firstAt = first, h
	}
	w.last, w.entries = last, w.entries+uint64(b.n)
	w.index.add(last.key, 0, entry.KindSet, appendHandle(nil, h))
	return true
}

// positionOf returns the position of a row, and whether it is within the bounds of the table. The file may have been
// replaced by another table.
func (w *walk) positionOf(b *block, row int) (position, bool) {
	v, ok := b.row(row)
	p, info := position{slices.Concat(b.prefix, v.suffix), v.seq}, &w.scan.r.info
	isOfItsTime := info.MinSeq <= p.seq && p.seq <= info.MaxSeq
	return p, ok && isOfItsTime && bytes.Compare(p.key, info.Largest) <= 0
}
