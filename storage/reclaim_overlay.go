package storage

import (
	"cmp"
	"slices"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/sstable"
)

// overlay is everything above a table, or above an immutable memtable: the memtables and tables
// whose records are newer. With it, a record that no reader can see may be dropped before a
// compaction merges it with the newer one.
//
// Only durable operations count. Otherwise a crash could lose the newer record after the older one
// was dropped.
type overlay struct {
	state    *readState
	memories []*memoryTable // newest first
	level0   []*table       // tables of level 0, newest first
	level    int            // levels from 1 up to and excluding this one
	// durable is the last operation that counts in memtables, and newest that in tables.
	durable, newest uint64
	// snapshots holds the sequence numbers of the open snapshots, ascending.
	snapshots []uint64
	// consistentAt is the newest operation in a memtable that hides a record below; see
	// tree.consistentAt.
	consistentAt uint64
	buffer       []byte
}

// layer is the part of an overlay that hides a record.
type layer uint8

const (
	// layerNone: a reader can still see the record.
	layerNone layer = iota
	// layerRecent: a memtable or level 0 hides the record. On a busy engine a compaction soon
	// merges them.
	layerRecent
	// layerSettled: a level below 0 hides the record. The newer record may stay there indefinitely.
	layerSettled
)

// overlayOf returns the overlay of a table. The caller holds the read state for as long as it uses
// the overlay.
func (d *DB) overlayOf(s *readState, t *table, level int) *overlay {
	o := d.newOverlay(s)
	o.memories = append([]*memoryTable{s.active}, s.immutable...)
	o.level0, o.level = s.version.levels[0], level
	if level == 0 {
		o.level0 = o.level0[:slices.Index(o.level0, t)]
	}
	return o
}

// overlayOfOldest returns the overlay of the state's oldest immutable memtable.
func (d *DB) overlayOfOldest(s *readState) *overlay {
	o := d.newOverlay(s)
	o.memories = append([]*memoryTable{s.active}, s.immutable[:len(s.immutable)-1]...)
	return o
}

func (d *DB) newOverlay(s *readState) *overlay {
	// The order matters: a snapshot taken after this line sees all operations that are durable
	// here.
	durable := d.durable.Load()
	return &overlay{state: s, durable: durable, newest: entry.MaxSeq, snapshots: d.openSnapshots()}
}

// viewAsOldestReader makes the overlay hide exactly the records that are hidden for the oldest snapshot. Otherwise
// it looks only at the newest record of a key, and misses an older one that hides the record from all snapshots.
func (o *overlay) viewAsOldestReader() {
	if len(o.snapshots) > 0 {
		o.durable, o.newest, o.snapshots = min(o.durable, o.snapshots[0]), o.snapshots[0], nil
	}
}

// hidingLayer returns the layer that hides a record from every reader, and the size of the value there.
func (o *overlay) hidingLayer(key []byte, seq uint64) (by layer, size int, err error) {
	for _, m := range o.memories {
		if value, _, newer, found := m.table.Get(key, o.durable); found {
			newer = cmp.Or(newer, o.durable) // a version that is overwritten in place has lost its number
			if by = o.visibleLayer(seq, newer, layerRecent); by != layerNone {
				o.consistentAt = max(o.consistentAt, newer)
			}
			return by, len(value), nil
		}
	}
	probe := sstable.NewProbe(key)
	for _, t := range o.level0 {
		if newer, size, err := o.newestIn(t, key, probe); newer != 0 || err != nil {
			return o.visibleLayer(seq, newer, layerRecent), size, err
		}
	}
	for level := 1; level < o.level; level++ {
		t := o.state.version.find(level, key)
		if t == nil {
			continue
		}
		if newer, size, err := o.newestIn(t, key, probe); newer != 0 || err != nil {
			return o.visibleLayer(seq, newer, layerSettled), size, err
		}
	}
	return layerNone, 0, nil
}

// newestIn returns the sequence number and the size of a table's newest value of key; 0 if there is none.
func (o *overlay) newestIn(t *table, key []byte, probe sstable.Probe) (seq uint64, size int, err error) {
	if t.reader.Excludes(probe) || !t.mayHold(key) {
		return 0, 0, nil
	}
	value, kind, seq, found, err := t.reader.Get(o.buffer[:0], key, o.newest)
	if cap(value) <= maxKeptBuffer {
		o.buffer = value
	}
	if o.state.db.noticeDamage(err); !found {
		return 0, 0, err
	}
	return seq, values.Length(kind, value), err
}

// visibleLayer returns by. It returns layerNone if a snapshot sees the record at seq but not the
// newer one.
func (o *overlay) visibleLayer(seq, newer uint64, by layer) layer {
	if i, _ := slices.BinarySearch(o.snapshots, seq); i < len(o.snapshots) && o.snapshots[i] < newer {
		return layerNone
	}
	return by
}
