package storage

import (
	"slices"

	"kvstore/storage/internal/values"
	"kvstore/storage/manifest"
)

// A checkpoint links the tables. While it lasts, the rewrite of such a table frees nothing, and takes space for all
// that remains of it. That is harmless while the disk has room for a second copy of the linked tables. Otherwise they
// are pinned: sweeps, collections and the reclaimer leave them alone. Merges go on, because writers wait for them.

// noteLinks precedes the links of a checkpoint. The caller holds the files.
func (d *DB) noteLinks(linked map[uint64]manifest.Table) {
	s := d.acquire()
	if s == nil {
		return
	}
	defer s.release()
	s.version.eachTable(func(t *table) {
		if _, isLinked := linked[t.Number]; isLinked {
			t.links.Add(1)
		}
	})
}

// pinning says whether the linked tables of a version are pinned.
type pinning bool

// pins reports whether a table is pinned.
func (p pinning) pins(t *table) bool { return bool(p) && t.links.Load() > 0 }

// pinningOf returns the pinning for the present free space.
func (d *DB) pinningOf(v *version) pinning {
	var linked int64
	v.eachTable(func(t *table) {
		if t.links.Load() > 0 {
			linked += t.Size
		}
	})
	return linked > 0 && d.freeSpace() < linked+d.lowSpace(v)
}

// recountLinks asks the file system which pinned tables are still linked, and returns the pinning afterwards. It
// costs nothing while there is room.
func (d *DB) recountLinks() pinning {
	s := d.acquire()
	if s == nil {
		return false
	}
	defer s.release()
	if !d.pinningOf(s.version) {
		return false
	}
	s.version.eachTable(func(t *table) {
		links := t.links.Load()
		if links == 0 || d.cleaner.isHeld() { // a checkpoint may be about to link or copy it
			return
		}
		if info, err := d.fs.Stat(d.name(tableName(t.Number))); err == nil && !info.Shared && t.links.CompareAndSwap(links, 0) {
			d.compactor.notify()
		}
	})
	return d.pinningOf(s.version)
}

// HeldBytes returns about how much space the engine could free without checkpoints: the garbage in pinned tables,
// and the files that wait for the end of a copy. It does not know of the tables that only a checkpoint has.
func (d *DB) HeldBytes() int64 { return d.HeldBytesOf(func(string) bool { return true }) }

// HeldBytesOf is HeldBytes for one checkpoint, which links the files of some names.
func (d *DB) HeldBytesOf(links func(name string) bool) int64 {
	s := d.acquire()
	if s == nil {
		return 0
	}
	defer s.release()
	held := d.cleaner.heldBytes(d)
	if p := d.pinningOf(s.version); p {
		s.version.eachTable(func(t *table) {
			if p.pins(t) && links(tableName(t.Number)) {
				held += max(t.pinnedGarbage.Load(), values.File{Extent: t.extent(), Size: t.Size}.Garbage())
			}
		})
	}
	return held
}

// isWorthRewriting reports whether the reclaimer's rewrite of a table frees space, and notes the garbage otherwise.
// A table without any live record may go, because that writes nothing.
func (p pinning) isWorthRewriting(g garbage) bool {
	if !p.pins(g.table) || g.rest == 0 {
		return true
	}
	g.table.pinnedGarbage.Store(g.hidden)
	return false
}

// NeedsSpace reports whether writers are about to wait for disk space, or are refused already.
func (d *DB) NeedsSpace() bool {
	mergeWaits := d.compactor.backoff.Load() != nil && d.LowOnSpace()
	return mergeWaits || d.isFull() || d.freeSpace() < d.mergeMargin()
}

// isHeld reports whether a checkpoint is being made.
func (k *cleaner) isHeld() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holds > 0
}

// heldBytes returns the size of the files whose removal waits for releaseFiles.
func (k *cleaner) heldBytes(d *DB) (bytes int64) {
	k.mu.Lock()
	tables, files, isHeld := slices.Clone(k.tables), slices.Clone(k.files), k.holds > 0
	k.mu.Unlock()
	if !isHeld {
		return 0
	}
	for _, t := range tables {
		bytes += t.Size
	}
	for _, name := range files {
		info, _ := d.fs.Stat(name) // a file that is gone has no size
		bytes += info.Size
	}
	return bytes
}
