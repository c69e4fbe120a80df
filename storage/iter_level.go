package storage

import (
	"bytes"

	"kvstore/storage/internal/entry"
	"kvstore/storage/sstable"
)

// levelIter iterates over tables that do not overlap, in key order. It opens one table at a time.
type levelIter struct {
	tables []*table
	// scan is set if the tables are read once and without the cache.
	scan bool
	// uncached is set if each table leaves the page cache when Next has passed it.
	uncached bool
	// heads is set if the iterator returns heads.
	heads *sstable.HeadScan
	// at is the index of the open table. it is nil if no table is open.
	at  int
	it  entry.Iterator
	err error
	// own is the iterator of the open table, unless scan is set.
	own sstable.Iter
}

var _ entry.Iterator = (*levelIter)(nil)

// open opens the table with index i, which may be out of range. It reports whether there is one.
func (l *levelIter) open(i int) bool {
	if l.it != nil && l.at == i {
		return true
	}
	if l.err = l.Close(); l.err != nil || i < 0 || i >= len(l.tables) {
		return false
	}
	l.at = i
	switch {
	case l.heads != nil:
		l.it = l.tables[i].reader.NewHeadIter(l.heads)
	case l.scan:
		l.it = l.tables[i].reader.NewScanIter()
	default:
		l.own.Reset(l.tables[i].reader)
		l.it = &l.own
	}
	return true
}

// SeekGE implements entry.Iterator.
func (l *levelIter) SeekGE(key []byte) bool {
	return l.open(firstNotBefore(l.tables, key)) && l.skipForward(l.it.SeekGE(key))
}

// SeekLT implements entry.Iterator.
func (l *levelIter) SeekLT(key []byte) bool {
	i := firstNotBefore(l.tables, key)
	if i == len(l.tables) {
		return l.open(i-1) && l.skipBackward(l.it.SeekLT(key))
	}
	return l.open(i) && l.skipBackward(l.it.SeekLT(key))
}

// First implements entry.Iterator.
func (l *levelIter) First() bool { return l.open(0) && l.skipForward(l.it.First()) }

// Last implements entry.Iterator.
func (l *levelIter) Last() bool { return l.open(len(l.tables)-1) && l.skipBackward(l.it.Last()) }

// Next implements entry.Iterator.
func (l *levelIter) Next() bool { return l.skipForward(l.it.Next()) }

// Prev implements entry.Iterator.
func (l *levelIter) Prev() bool { return l.skipBackward(l.it.Prev()) }

// skipForward moves to the first record of the next table that has one, unless ok reports that the
// open table has.
func (l *levelIter) skipForward(ok bool) bool {
	for !ok {
		if l.uncached {
			l.tables[l.at].reader.Uncache()
		}
		if l.err = l.it.Err(); l.err != nil || !l.open(l.at+1) {
			return false
		}
		ok = l.it.First()
	}
	return true
}

// skipBackward moves to the last record of the previous table that has one, unless ok reports that
// the open table has.
func (l *levelIter) skipBackward(ok bool) bool {
	for !ok {
		if l.err = l.it.Err(); l.err != nil || !l.open(l.at-1) {
			return false
		}
		ok = l.it.Last()
	}
	return true
}

// Key implements entry.Iterator.
func (l *levelIter) Key() []byte { return l.it.Key() }

// Seq implements entry.Iterator.
func (l *levelIter) Seq() uint64 { return l.it.Seq() }

// Kind implements entry.Iterator.
func (l *levelIter) Kind() entry.Kind { return l.it.Kind() }

// Value implements entry.Iterator.
func (l *levelIter) Value() []byte { return l.it.Value() }

// Err implements entry.Iterator.
func (l *levelIter) Err() error { return l.err }

// Close implements entry.Iterator.
func (l *levelIter) Close() error {
	if l.it == nil {
		return nil
	}
	err := l.it.Close()
	l.it = nil
	return err
}

// within returns the tables of a level that may hold keys from lower up to and excluding upper. A
// nil bound is no limit. The level must not be 0.
func within(tables []*table, lower, upper []byte) []*table {
	if lower != nil {
		tables = tables[firstNotBefore(tables, lower):]
	}
	if upper == nil {
		return tables
	}
	n := firstNotBefore(tables, upper)
	if n < len(tables) && bytes.Compare(tables[n].Smallest, upper) < 0 {
		n++
	}
	return tables[:n]
}
