package storage

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/storage/invariant"
	"kvstore/storage/manifest"
	"kvstore/storage/sstable"
)

// table is an open table of the tree. It stays open as long as a version refers to it. Its Level is
// the level in which it was created. A compaction may move it down unchanged, so only the version
// knows its current level.
type table struct {
	manifest.Table
	reader *sstable.Reader
	// refs counts the versions that refer to the table, plus one for its creator.
	refs atomic.Int64
	// obsolete reports that the manifest no longer has the table. Its file is removed together with
	// the last reference.
	obsolete atomic.Bool
	// appliedRange is the sequence number of the newest range deletion up to which the table has no
	// deleted records left.
	appliedRange uint64
	// live is the present Values.Live of a value table. It changes under the tree's mutex.
	live atomic.Int64
	// dropped is values.File.Dropped since the start, and sparse is set by markSparse.
	dropped atomic.Int64
	sparse  atomic.Bool
	// links is above 0 while a checkpoint may have the file too. pinnedGarbage is what the reclaimer has left for that.
	links         atomic.Int32
	pinnedGarbage atomic.Int64
	// leftover is values.File.Leftover. The compactor's mutex guards it.
	leftover bool
	// sampling belongs to the reclaimer.
	sampling sampling
	long     beginnings
	windows  windows
}

// mayHold reports whether key is within the table's bounds.
func (t *table) mayHold(key []byte) bool {
	return bytes.Compare(t.Smallest, key) <= 0 && bytes.Compare(key, t.Largest) <= 0
}

// version is the set of tables at one moment. It is immutable.
type version struct {
	// refs counts the read states that refer to the version.
	refs atomic.Int64
	// levels holds the tables by level. Level 0 is ordered newest first: its tables overlap, and
	// the records of a newer table are newer. The other levels are in key order without overlap.
	levels [levels][]*table
	// bounds holds the key bounds of the tables of each level below 0.
	bounds [levels]bounds
	// values holds the value tables, to which the levels refer.
	values valueTables
	// sizes holds the bytes of each level and of the value tables, and size their sum.
	sizes [levels + 1]int64
	size  int64
	// weights holds the sum of table.weight for each level.
	weights [levels]int64
	// entries counts the records of the levels, and valueEntries those of the value tables.
	entries, valueEntries uint64
	// headBytes is the size of all head blocks.
	headBytes int64
	// flushed is the last sequence number in the tables.
	flushed uint64
	// lost holds the key ranges that lost records to damage, or is nil.
	lost *lostSet
	// sparse is the result of markSparse.
	sparse int
	marked sync.Once
}

// newVersion returns a version with a reference to each table. The version itself has one
// reference, for the caller.
func newVersion(byLevel [levels + 1][]*table, flushed uint64) *version {
	v := &version{levels: [levels][]*table(byLevel[:levels]), values: byLevel[valueLevel], flushed: flushed}
	v.refs.Store(1)
	v.values.sort()
	for _, t := range v.values {
		t.refs.Add(1)
		v.sizes[valueLevel], v.size, v.valueEntries = v.sizes[valueLevel]+t.Size, v.size+t.Size, v.valueEntries+t.Entries
	}
	for level, tables := range v.levels {
		if level == 0 {
			slices.SortFunc(tables, func(a, b *table) int { return cmp.Compare(b.MaxSeq, a.MaxSeq) })
		} else {
			slices.SortFunc(tables, func(a, b *table) int { return bytes.Compare(a.Smallest, b.Smallest) })
			v.bounds[level] = newBounds(tables)
		}
		for _, t := range tables {
			t.refs.Add(1)
			v.sizes[level], v.size, v.entries = v.sizes[level]+t.Size, v.size+t.Size, v.entries+t.Entries
			v.weights[level] += t.weight()
			v.headBytes += t.reader.HeadBytes()
		}
	}
	return v
}

// edited returns the version after a change, and marks the tables that it removes as obsolete.
func (v *version) edited(c *change) *version {
	var byLevel [levels + 1][]*table
	removed := slices.Sorted(slices.Values(c.edit.Removed))
	for level, tables := range v.all() {
		for _, t := range tables {
			if _, isRemoved := slices.BinarySearch(removed, t.Number); !isRemoved {
				byLevel[level] = append(byLevel[level], t)
			} else if t != c.moved {
				t.obsolete.Store(true)
			}
		}
	}
	for _, t := range c.added {
		byLevel[t.Level] = append(byLevel[t.Level], t)
	}
	if c.moved != nil {
		byLevel[c.movedTo] = append(byLevel[c.movedTo], c.moved)
	}
	if invariant.Enabled {
		invariant.Check(checkLevels(byLevel) == nil, "storage: tables of a sorted level overlap")
	}
	next := newVersion(byLevel, max(v.flushed, c.edit.Flushed))
	next.lost = v.lost.edited(&c.edit)
	return next
}

// find returns the table of a level that may hold key, or nil. The level must not be 0.
func (v *version) find(level int, key []byte) *table {
	prefix, tables, b := sstable.Prefix(key), v.levels[level], &v.bounds[level]
	i, _ := slices.BinarySearch(b.largest, prefix)
	for i < len(tables) && b.largest[i] == prefix && bytes.Compare(tables[i].Largest, key) < 0 {
		i++
	}
	if i == len(tables) {
		return nil
	}
	beginsAfter := b.smallest[i] > prefix || b.smallest[i] == prefix && bytes.Compare(tables[i].Smallest, key) > 0
	if beginsAfter {
		return nil
	}
	return tables[i]
}

// findNear is find for any key that begins with this token. If two tables share the token, it may
// return the wrong one.
func (v *version) findNear(level int, token uint64) *table {
	b := &v.bounds[level]
	if i, _ := slices.BinarySearch(b.largest, token); i < len(b.smallest) && b.smallest[i] <= token {
		return v.levels[level][i]
	}
	return nil
}

// bounds holds the prefixes of the first and last keys of tables that do not overlap. They decide
// most searches. They are together in memory, while the tables and their keys are scattered.
type bounds struct{ smallest, largest []uint64 }

func newBounds(tables []*table) (b bounds) {
	for _, t := range tables {
		b.smallest = append(b.smallest, sstable.Prefix(t.Smallest))
		b.largest = append(b.largest, sstable.Prefix(t.Largest))
	}
	return b
}

// firstNotBefore returns the index of the first table whose largest key is at or after key.
func firstNotBefore(tables []*table, key []byte) int {
	low, high := 0, len(tables)
	for low < high {
		if middle := int(uint(low+high) / 2); bytes.Compare(tables[middle].Largest, key) < 0 {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

// all returns the tables of each level, and then the value tables.
func (v *version) all() (byLevel [levels + 1][]*table) {
	copy(byLevel[:], v.levels[:])
	byLevel[valueLevel] = v.values
	return byLevel
}

// eachTable calls do for every table, value tables included.
func (v *version) eachTable(do func(*table)) {
	for _, tables := range v.all() {
		for _, t := range tables {
			do(t)
		}
	}
}

// exceeds reports whether a level and those above it are larger than memory, which is 0 if it is unknown.
func (v *version) exceeds(memory int64, level int) bool {
	var size int64
	for _, bytes := range v.sizes[:level+1] {
		size += bytes
	}
	return 0 < memory && memory < size
}

// tablesFor iterates over the tables whose bounds include a key, newest first.
func (v *version) tablesFor(key []byte) iter.Seq[*table] {
	return func(yield func(*table) bool) {
		for _, t := range v.levels[0] {
			if t.mayHold(key) && !yield(t) {
				return
			}
		}
		for level := 1; level < levels; level++ {
			if t := v.find(level, key); t != nil && !yield(t) {
				return
			}
		}
	}
}
