package sstable

import (
	"encoding/binary"
	"math"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
)

// Heads describes records for work that does not need their values. Both methods are pure functions of the
// record, and stay so in later releases, because tables keep their results.
type Heads interface {
	// AppendHead appends a short description of a record to dst.
	AppendHead(dst, key, value []byte) []byte
	// Tags returns a set of bits by which scans select a record.
	Tags(key, value []byte) uint32
}

const (
	// AllTags are the tags of a deletion, and of a partition of format 1. No scan skips those.
	AllTags = math.MaxUint32
	// minHeaded is the mean size of the values from which a partition has a head block.
	minHeaded = 256
)

// headBuilder collects the heads and tags of one partition. It keeps a short value in place of its head,
// because most partitions with such values get no head block.
type headBuilder struct {
	heads   Heads
	pending blockBuilder
	isValue []bool // by row of pending
	block   blockBuilder
	buf     []byte
	bytes   int // of the values
	tags    uint32
}

func (b *headBuilder) add(key []byte, seq uint64, kind entry.Kind, value []byte) {
	b.bytes += len(value)
	b.isValue = append(b.isValue, kind == entry.KindSet && len(value) < minHeaded)
	switch kind {
	case entry.KindSet:
		b.tags |= b.heads.Tags(key, value)
	case entry.KindRef:
		b.tags |= values.ParseRef(value).Tags
	default:
		b.tags = AllTags
	}
	if kind == entry.KindSet && len(value) >= minHeaded {
		b.buf = b.heads.AppendHead(b.buf[:0], key, value)
		value = b.buf
	}
	b.pending.add(key, seq, kind, value)
}

// finishHeads writes the head block of the open partition if it pays, and appends the end of the partition's
// row in the top index to dst.
func (w *Writer) finishHeads(dst []byte) []byte {
	b, at := &w.heads, handle{}
	if b.heads == nil {
		return dst
	}
	if b.bytes >= minHeaded*len(b.pending.rows) {
		for i, r := range b.pending.rows {
			key, head := b.pending.key(i), b.pending.bytes[r.start+r.keyLen:][:r.valueLen]
			if b.isValue[i] {
				b.buf = b.heads.AppendHead(b.buf[:0], key, head)
				head = b.buf
			}
			b.block.add(key, r.seq, r.kind, head)
		}
		at = w.seal(b.block.finish(w.out))
		b.block.reset()
	}
	dst = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(dst, at.length), b.tags)
	b.pending.reset()
	b.isValue, b.bytes, b.tags = b.isValue[:0], 0, 0
	return dst
}

// headsSuffix is the size of what finishHeads appends.
const headsSuffix = 8

// parse decodes the value of a row in the top index. The blocks end at the offset end.
func (p *part) parse(value []byte, hasHeads bool, end uint64) (ok bool) {
	if p.tags = AllTags; hasHeads {
		n := len(value) - headsSuffix
		if n < 0 {
			return false
		}
		value, p.headsLength, p.tags = value[:n], binary.LittleEndian.Uint32(value[n:]), binary.LittleEndian.Uint32(value[n+4:])
	}
	p.at, ok = parseHandle(value, end)
	return ok && (p.headsLength == 0 || p.heads().within(end))
}

// heads returns the handle of the head block, which has length 0 if there is none.
func (p *part) heads() handle { return handle{p.at.offset - uint64(p.headsLength), p.headsLength} }

// headCheck compares the head blocks of a table with its records, which it gets in order.
type headCheck struct {
	buf   []byte
	block block
	at    handle
	row   int
}

// next checks the record of a scanning iterator.
func (c *headCheck) next(i *Iter) error {
	if at := i.r.parts[i.inTop].heads(); at.length == 0 {
		return nil
	} else if at != c.at {
		contents, err := i.scan.aside(at, &c.buf)
		if err != nil {
			return err
		}
		c.at, c.row = at, 0
		c.block, _ = parseBlock(contents) // it has no rows after a failure
	}
	if c.row < c.block.n {
		v, ok := c.block.row(c.row)
		c.row++
		isLast := i.inPart == i.part.index.n-1 && i.inData == i.data.n-1
		isSame := c.block.isKey(&v, i.key) && v.seq == i.row.seq && v.kind == i.row.kind
		if ok && isSame && isLast == (c.row == c.block.n) {
			return nil
		}
	}
	return i.r.damage(c.at.offset, "the heads are not those of the records")
}
