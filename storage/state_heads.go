package storage

import (
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/sstable"
)

// HeadResult is the outcome of GetHead.
type HeadResult = sstable.HeadResult

// The outcomes.
const (
	HeadUnknown = sstable.HeadUnknown // the caller has to use Get
	HeadWaits   = sstable.HeadWaits   // the disk is needed, and wait is false
	HeadAbsent  = sstable.HeadAbsent
	HeadFound   = sstable.HeadFound
)

// headsPay reports whether a head is cheaper to read than its record, from the sizes of all heads, of all tables and
// of the cache. A block of heads is larger than most records, so it has to be in memory. That may be the page cache,
// unless the records are short: their blocks of heads are too long to copy for each lookup.
func headsPay(heads, tables, cache int64) bool {
	const (
		cachesInMemory = 4  // the cache is at most a quarter of a node's memory
		longRecord     = 16 // in heads
	)
	if heads*longRecord <= tables {
		cache *= cachesInMemory
	}
	return 0 < heads && heads <= cache
}

// refsPay reports whether references are worth a lookup of their own. A record of another kind is then read twice.
func (v *version) refsPay() bool {
	const recordsPerRef = 10
	return 0 < v.valueEntries && v.entries <= recordsPerRef*v.valueEntries
}

// GetHead appends the head of a key's record to dst, if a table has that record. It reads no value. The result is
// HeadUnknown unless headsPay or refsPay.
func (d *DB) GetHead(dst, key []byte, wait bool) ([]byte, HeadResult) {
	if !d.headsPay.Load() {
		return dst, HeadUnknown
	}
	s := d.acquire()
	if s == nil {
		return dst, HeadUnknown
	}
	defer s.release()
	seq := d.visible.Load()
	if s.version.lost != nil || d.unlogged.Load() || s.isInMemory(key, seq) {
		return dst, HeadUnknown
	}
	probe, deleted := sstable.NewProbe(key), s.ranges.newest(key, seq)
	for t := range s.version.tablesFor(key) {
		if t.MaxSeq < deleted || t.reader.Excludes(probe) {
			continue
		}
		switch head, kind, at, result := t.reader.GetHead(dst, key, seq, wait); {
		case result == HeadFound && (kind == entry.KindDelete || at < deleted):
			return dst, HeadAbsent
		case result == HeadFound && kind == entry.KindRef:
			if ref := values.ParseRef(head[len(dst):]); s.version.values.isSure(ref) {
				return append(head[:len(dst)], ref.Head...), HeadFound
			}
			return dst, HeadUnknown
		case result != HeadAbsent:
			return head, result
		}
	}
	return dst, HeadAbsent
}

// isInMemory reports whether a memtable has a record of a key.
func (s *readState) isInMemory(key []byte, seq uint64) bool {
	_, _, _, has := s.active.table.Get(key, seq)
	for i := 0; !has && i < len(s.immutable); i++ {
		_, _, _, has = s.immutable[i].table.Get(key, seq)
	}
	return has
}
