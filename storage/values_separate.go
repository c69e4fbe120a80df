package storage

import (
	"math"

	"kvstore/storage/values"
)

// separator is the part of a builder that writes long values to value tables.
type separator struct {
	builder
	wanted func(key, value []byte) bool
	// maxSize is the size at which a value table ends. A full disk must be able to rewrite it.
	maxSize int64
	buf     []byte
}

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

// takes reports whether a value goes to a value table. s may be nil.
func (s *separator) takes(key, value []byte) bool {
	return s != nil && len(value) > 0 && s.wanted(key, value)
}

// put writes a record to a value table, and returns the encoding of its Ref. That is valid until the next call.
func (s *separator) put(key []byte, seq uint64, value []byte) ([]byte, error) {
	if s.writer != nil && s.writer.EstimatedSize() >= s.maxSize {
		if err := s.finish(); err != nil {
			return nil, err
		}
	}
	if err := s.add(key, seq, kindSet, value); err != nil {
		return nil, err
	}
	block, err := s.writer.EndBlock()
	if err != nil {
		return nil, err
	}
	heads := s.db.options.Heads
	ref := values.Ref{Origin: s.number, Block: block, Length: len(value), Tags: heads.Tags(key, value)}
	s.buf = heads.AppendHead(ref.Append(s.buf[:0]), key, value)
	return s.buf, nil
}
