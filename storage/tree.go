package storage

import (
	"errors"

	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// manifestGrowth is the number of bytes of edits after which the manifest is replaced by a new one
// with a single edit.
const manifestGrowth = 4 << 20

// change is one change of the tree: a flush, a compaction, or the end of a range deletion.
type change struct {
	edit manifest.Edit
	// added holds the open tables for edit.Added.
	added []*table
	// flushed is the memtable whose records are in added, or nil.
	flushed *memoryTable
	// moved is a table among edit.Removed that moves to the level movedTo, or nil.
	moved   *table
	movedTo int
	// released holds the references that the removed tables have, and the added ones lack.
	released releases
	// inherited holds the value tables that are removed, and whose origins go to the one in added.
	inherited []*table
	// isWhole says that the one in added has a value for each reference, even if it replaces a holed table.
	isWhole bool
	// consistentAt is the lowest sequence number at which the tables are a consistent state; see
	// tree.consistentAt.
	consistentAt uint64
}

// apply writes a change to the manifest and then publishes the new read state. After an error
// nothing has changed and the added tables are removed. The exception is a failed sync of the
// manifest: it may contain the edit, so the tables stay and writes are refused permanently.
func (d *DB) apply(c change) error {
	d.tree.mu.lock()
	defer d.tree.mu.unlock()
	if c.flushed != nil {
		d.fixCuts(true)
		defer d.fixCuts(false)
		d.mu.Lock()
		c.flushed.sums.addTo(&c.edit)
		d.mu.Unlock()
		c.edit.Dates = c.flushed.sums.tallies.Dates.Append(nil) // too slow for mu; the layer changes no more
	}
	return d.applyHeld(&c)
}

// applyBuilt is apply for a change that depends on the manifest's state. An empty change does
// nothing.
func (d *DB) applyBuilt(make func() change) error {
	d.tree.mu.lock()
	defer d.tree.mu.unlock()
	c := make()
	if len(c.edit.Append(nil)) == 0 {
		return nil
	}
	return d.applyHeld(&c)
}

// applyHeld is apply for a caller that holds the tree's mutex.
func (d *DB) applyHeld(c *change) error {
	if err := d.record(c); err != nil {
		return err
	}
	d.install(c)
	d.renewGrownManifest()
	return nil
}

// record is the part of applyHeld that changes the manifest.
func (d *DB) record(c *change) error {
	if d.tree.unknown != nil {
		d.dropTables(c.added)
		return d.tree.unknown
	}
	for _, m := range c.edit.Marks {
		c.edit.Inexact = c.edit.Inexact.With(inexactBy(m))
	}
	c.inherit()
	c.edit.Released = c.released.byTable(d.state.Load().version.values)
	c.edit.Next = d.nextFile.Load()
	for _, t := range c.added {
		c.edit.Added = append(c.edit.Added, t.Table)
	}
	if c.moved != nil {
		m := c.moved.Table
		m.Level = c.movedTo
		c.edit.Added = append(c.edit.Added, m)
	}
	if err := d.tree.manifest.Append(&c.edit); err != nil {
		if _, unknown := errors.AsType[*vfs.SyncError](err); unknown {
			for _, t := range c.added {
				d.releaseTable(t)
			}
			d.tree.unknown = d.refusePermanently(err)
			return d.tree.unknown
		}
		d.dropTables(c.added)
		if vfs.IsShortage(err) {
			return refusal(err) // the log still accepts writes
		}
		return d.refuse(err)
	}
	if err := d.tree.state.Apply(&c.edit); err != nil {
		// The change was built from this state.
		panic(err)
	}
	d.tree.consistentAt = max(d.tree.consistentAt, c.consistentAt)
	return nil
}

// install publishes the read state after a change.
func (d *DB) install(c *change) {
	// Only the holder of the tree's mutex replaces the version, so writers need not wait for this.
	v := d.state.Load().version.edited(c)
	d.mu.Lock()
	s := d.state.Load()
	immutable := s.immutable
	if c.flushed == nil {
		for _, r := range c.edit.Inexact {
			d.sums.markInexact(r)
		}
	} else {
		// Memtables are flushed oldest first, so the flushed one is the last.
		immutable = immutable[: len(immutable)-1 : len(immutable)-1]
	}
	d.publish(s.active, immutable, v, s.ranges.without(c.edit.Unranged))
	d.stallCond.Broadcast()
	d.mu.Unlock()
	d.adviseReads(v)
	if v.values.release(c.released) {
		d.compactor.noteDrop()
	}
	if len(c.released) > 0 {
		d.compactor.notify()
	}
	// The state now refers to the version, and the version to the tables. The references of their
	// creator are no longer needed.
	d.releaseVersion(v)
	for _, t := range c.added {
		d.releaseTable(t)
	}
}

// dropTables closes and removes tables that did not become part of the tree.
func (d *DB) dropTables(tables []*table) {
	for _, t := range tables {
		t.obsolete.Store(true)
		d.releaseTable(t)
	}
}

func (d *DB) renewGrownManifest() {
	if d.tree.manifest.Grown() > manifestGrowth {
		d.renewManifest()
	}
}

// renewManifest replaces the manifest by a new one with a single edit. If that fails, the old one
// stays in use. The caller holds the tree's mutex.
func (d *DB) renewManifest() {
	number := d.nextFile.Add(1) - 1
	d.tree.state.Next = d.nextFile.Load()
	l, err := manifest.Create(d.fs, d.dir, number, d.tree.state)
	if err != nil {
		// A shortage leaves CURRENT unchanged (vfs.WriteFile), but may prevent IsCurrent from reading
		// it now.
		if !vfs.IsShortage(err) && manifest.IsCurrent(d.fs, d.dir, number) {
			// CURRENT names the new manifest, but perhaps not durably. The two manifests are equal
			// only until the next edit, so no edit may follow.
			d.tree.unknown = d.refusePermanently(err)
			return
		}
		d.logger.Warn().Err(err).Msg("cannot replace the manifest by a new one")
		d.cleaner.remove(d.name(manifest.Name(number)))
		return
	}
	old := d.tree.manifest
	d.tree.manifest = l
	if err := old.Close(); err != nil {
		d.logger.Warn().Err(err).Msg("cannot close the manifest")
	}
	d.cleaner.remove(d.name(manifest.Name(old.Number())))
}
