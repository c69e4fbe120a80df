package storage

import (
	"math"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
)

// separator is the part of a builder that writes long values to value tables.
type separator struct {
	builder
	wanted func(key, value []byte) bool
	// maxSize is the size at which a value table ends. A full disk must be able to rewrite it.
	maxSize int64
	// held has the records for the tree from the first value of the open block on, because a Ref needs the length of
	// that block. heldBytes has their keys, and their values or heads.
	held      []heldRecord
	heldBytes []byte
	buf       []byte
}

// heldRecord is a record of separator.held. Its key and its value end at these offsets.
type heldRecord struct {
	keyEnd, valueEnd int
	seq              uint64
	kind             entry.Kind
	ref              values.Ref // without block and head; zero unless the value is in the open block
}

// maxHeld is the number of held bytes at which a block ends. Long values may be rare among short ones.
const maxHeld = 64 << 10

// separate makes the builder write the values that SeparateIf has selected to value tables. v is the present version.
func (b *builder) separate(v *version) {
	d := b.db
	wanted := d.separates.Load()
	if wanted == nil {
		return
	}
	b.apart = &separator{builder: d.valueBuilder(v), wanted: *wanted, maxSize: d.tableSize(math.MaxInt64)}
	b.apart.minFree, b.apart.cacheBlocks = b.minFree, b.cacheBlocks && !b.apart.uncached
}

// valueBuilder returns a builder of value tables. If these exceed the memory, they leave it to the tree.
func (d *DB) valueBuilder(v *version) builder {
	return builder{db: d, level: valueLevel, uncached: v.exceeds(d.options.Memory, valueLevel)}
}

// addApart is add for a builder that separates values.
func (b *builder) addApart(key []byte, seq uint64, kind entry.Kind, value []byte) error {
	s := b.apart
	isLong := kind == kindSet && len(value) > 0 && s.wanted(key, value)
	if len(s.held) > 0 && !s.holds(key, value, isLong) {
		if err := b.endValueBlock(); err != nil {
			return err
		}
	}
	switch {
	case isLong:
		return s.put(key, seq, value)
	case len(s.held) == 0:
		return b.write(key, seq, kind, value)
	}
	s.hold(key, append(append(s.heldBytes, key...), value...), heldRecord{seq: seq, kind: kind})
	return nil
}

// holds reports whether the open block of values may stay open for a further record.
func (s *separator) holds(key, value []byte, isLong bool) bool {
	if isLong {
		return s.writer.Shares(key, value)
	}
	return len(s.heldBytes)+len(key)+len(value) <= maxHeld
}

// hold adds a record. bytes is heldBytes with its key and value.
func (s *separator) hold(key, bytes []byte, r heldRecord) {
	r.keyEnd, r.valueEnd = len(s.heldBytes)+len(key), len(bytes)
	s.held, s.heldBytes = append(s.held, r), bytes
}

// put writes a record to a value table, and holds its Ref.
func (s *separator) put(key []byte, seq uint64, value []byte) error {
	if len(s.held) == 0 && s.writer != nil && s.writer.EstimatedSize() >= s.maxSize {
		if err := s.finish(); err != nil {
			return err
		}
	}
	if err := s.add(key, seq, kindSet, value); err != nil {
		return err
	}
	heads := s.db.options.Heads
	ref := values.Ref{Origin: s.number, Length: len(value), Tags: heads.Tags(key, value)}
	s.hold(key, heads.AppendHead(append(s.heldBytes, key...), key, value), heldRecord{seq: seq, kind: entry.KindRef, ref: ref})
	return nil
}

// endValueBlock ends the open block of values, if there is one, and writes the held records to the tree.
func (b *builder) endValueBlock() error {
	s := b.apart
	if s == nil || len(s.held) == 0 {
		return nil
	}
	block, err := s.writer.EndBlock()
	for i, start := 0, 0; i < len(s.held) && err == nil; i++ {
		r := &s.held[i]
		key, value := s.heldBytes[start:r.keyEnd], s.heldBytes[r.keyEnd:r.valueEnd]
		if start = r.valueEnd; r.ref.Length > 0 {
			r.ref.Block, r.ref.Head = block, value
			s.buf = r.ref.Append(s.buf[:0])
			value = s.buf
		}
		err = b.write(key, r.seq, r.kind, value)
	}
	s.held, s.heldBytes = s.held[:0], s.heldBytes[:0]
	return err
}
