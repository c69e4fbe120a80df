package storage

import (
	"bytes"
	"sync"
	"sync/atomic"

	"kvstore/storage/internal/entry"
	"kvstore/storage/sstable"
)

// peekSize is the number of bytes that PeekAt returns.
const peekSize = 1024

// beginnings has the first bytes of those long values of a table that were read. A table never changes, so
// they stay right. They take at most peekSize for each maxTryGetValue of its values.
type beginnings struct {
	byKey sync.Map
	bytes atomic.Uint64 // of all these values
}

// beginning describes the newest record of a key in a table.
type beginning struct {
	bytes  []byte
	length int
	seq    uint64
	parts  *cachedParts // nil in a memtable, where bytes is the whole value
}

// noteLong notes the newest record of a key, which is long.
func (b *beginnings) noteLong(key, value []byte, seq uint64) {
	if known, ok := b.byKey.Load(string(key)); ok {
		known.(beginning).parts.offer(value)
		return
	}
	parts := &cachedParts{first: -b.bytes.Add(uint64(len(value)))}
	b.byKey.Store(string(key), beginning{bytes.Clone(value[:peekSize]), len(value), seq, parts})
}

// PeekAt appends the first bytes of a value that is too long for TryGet to dst, and returns its whole length.
// It never waits for the disk. The length is 0 if memory does not have these bytes, and for all other keys.
// It also appends n bytes which begin so far before the end of the value. If memory lacks them,
// a following Get of the key puts them into the cache.
func (d *DB) PeekAt(dst, key []byte, beforeEnd, n int) (both []byte, length int) {
	s := d.acquire()
	if s == nil {
		return dst, 0
	}
	defer s.release()
	seq := d.visible.Load()
	b, file := s.beginningOf(key, seq)
	if b.length <= maxTryGetValue || b.seq < s.ranges.newest(key, seq) || s.version.lost != nil || d.unlogged.Load() {
		return dst, 0
	}
	both, from, found := append(dst, b.bytes[:peekSize]...), b.length-beforeEnd, false
	switch {
	case from < 0 || n > beforeEnd:
	case b.parts == nil:
		both, found = append(both, b.bytes[from:from+n]...), true
	default:
		both, found = b.parts.read(both, wantedPart{d, file, from}, n)
	}
	if !found {
		return dst, 0
	}
	return both, b.length
}

// beginningOf returns the beginning of the newest record of a key, or none if that is not known. file is the
// number of its table.
func (s *readState) beginningOf(key []byte, seq uint64) (_ beginning, file uint64) {
	for _, m := range append([]*memoryTable{s.active}, s.immutable...) {
		if value, kind, at, ok := m.table.Get(key, seq); ok && kind == entry.KindSet {
			return beginning{value, len(value), at, nil}, 0
		} else if ok {
			return beginning{}, 0
		}
	}
	probe := sstable.NewProbe(key)
	for t := range s.version.tablesFor(key) {
		if t.reader.Excludes(probe) {
			continue
		}
		if b, ok := t.long.byKey.Load(string(key)); ok {
			return b.(beginning), t.Number
		}
		if _, found, ready, err := t.newest(nil, key, seq, false); found || !ready || err != nil {
			break
		}
	}
	return beginning{}, 0
}

// cachedPart is the size of the parts of a long value in the cache.
const cachedPart = 16 << 10

// cachedParts finds the parts of a long value in the cache, which cannot hold its whole block.
type cachedParts struct {
	first  uint64                     // the offset of the first part; it lies beyond the end of any file
	missed atomic.Pointer[wantedPart] // so a value that is only read whole takes no room
}

// wantedPart is a position in a value of a table.
type wantedPart struct {
	db   *DB
	file uint64
	at   int
}

func (p *cachedParts) read(dst []byte, w wantedPart, n int) (_ []byte, found bool) {
	for end := w.at + n; w.at < end; {
		start := w.at / cachedPart * cachedPart
		h, ok := w.db.cache.Get(w.file, p.first+uint64(start))
		if !ok {
			p.missed.Store(new(w))
			return dst, false
		}
		dst, w.at = append(dst, h.Data()[w.at-start:min(cachedPart, end-start)]...), start+cachedPart
		h.Release()
	}
	return dst, true
}

// offer caches the parts around the last miss, in at most half of the cache.
func (p *cachedParts) offer(value []byte) {
	w := p.missed.Swap(nil)
	if w == nil {
		return
	}
	reach := int(w.db.options.CacheSize / 4)
	for at := max(w.at-reach, 0) / cachedPart * cachedPart; at < min(w.at+reach, len(value)); at += cachedPart {
		w.db.cache.Put(w.file, p.first+uint64(at), value[at:min(at+cachedPart, len(value))])
	}
}
