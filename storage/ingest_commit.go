package storage

import (
	"bytes"
	"slices"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/sum"
	"kvstore/storage/manifest"
	"kvstore/storage/sstable"
	"kvstore/storage/tally"
)

// The table of an Ingest enters the tree in three steps, so that no writer waits for the disk:
//
//  1. An edit adds the table, and marks the sums of its leaves as inexact. Readers do not see it yet.
//  2. While the caller holds writes back, the engine finds the records that writes have hidden. It publishes
//     the table with the sums and tallies of the others.
//  3. Once those writes are durable, a second edit adds these sums and tallies, and takes the mark back.
//
// After a crash the table is in the tree or not, and no sum is wrongly called exact. No other change of the
// tree comes between the steps.

// Publisher is the caller's part of Ingest.Commit.
type Publisher interface {
	// Exclusively calls fn while no write or deletion of the table's keys is under way, from the read of the
	// old record on. It gives up, and returns false, if that takes long: such a write may wait for Commit.
	Exclusively(fn func()) bool
	// Added is called within fn for each record that becomes visible. It returns the record's hash, and the
	// changes of the tallies. It must not call the engine.
	Added(key, note []byte) (hash uint64, tallies []byte)
}

// Commit adds the table to the tree, durably. After an error it is there only if Added was called.
func (g *Ingest) Commit(p Publisher) error {
	d := g.db
	if len(g.records) == 0 {
		return nil
	}
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	tables, err := g.builder.end(nil)
	if g.builder.done = nil; err != nil {
		return err
	}
	d.tree.mu.lock()
	defer d.tree.mu.unlock()
	running := d.compactor.pause()
	defer d.compactor.resume()
	t := tables[0]
	if t.Level, err = g.place(t, running); err != nil {
		d.dropTables(tables)
		return err
	}
	leaves := sum.Touched(t.Smallest, t.Largest)
	var last change
	if d.tree.state.Exact.Has(leaves) {
		last.edit.Exact = sum.Set{leaves}
	}
	if err := d.record(&change{added: tables, edit: manifest.Edit{Inexact: sum.Set{leaves}}}); err != nil {
		return err
	}
	v := d.state.Load().version.edited(&change{added: tables})
	for _, added := range tables {
		d.releaseTable(added)
	}
	defer d.releaseVersion(v)
	if !p.Exclusively(func() { g.publish(p, v, leaves, &last) }) {
		return d.withdraw(tables, &last)
	}
	d.metrics.flushBytes.Add(g.builder.bytes)
	return d.recordSums(leaves, &last)
}

// place returns the deepest level that has a gap for the table, and that lies below all records of its keys.
// It marks the records that tables hide.
func (g *Ingest) place(t *table, running []*job) (level int, err error) {
	s := g.db.acquire()
	defer s.release()
	if err := g.check(s); err != nil {
		return 0, err
	}
	end := append(slices.Clip(t.Largest), 0)
	above := 0 // the deepest level that has, or is about to have, one of the keys
	for level, tables := range s.version.levels {
		for _, o := range tables {
			if o.MaxSeq <= g.seq || !o.overlapsRange(t.Smallest, end) {
				continue
			}
			if hides, err := g.markHidden(o); err != nil {
				return 0, err
			} else if hides {
				above = level
			}
		}
	}
	for _, j := range running {
		if j.level != valueLevel && j.spans(t) {
			above = max(above, j.output)
		}
	}
	for level = levels - 1; level > above; level-- {
		if len(within(s.version.levels[level], t.Smallest, end)) == 0 {
			return level, nil
		}
	}
	return 0, ErrNoIngest
}

// spans reports whether the outputs of a job may overlap a table.
func (j *job) spans(t *table) bool {
	return slices.ContainsFunc(j.inputs, func(o *table) bool { return bytes.Compare(o.Smallest, t.Largest) <= 0 }) &&
		slices.ContainsFunc(j.inputs, func(o *table) bool { return bytes.Compare(o.Largest, t.Smallest) >= 0 })
}

// markHidden marks the records whose keys a table has. It fails for a deletion, because a running compaction
// may be dropping that.
func (g *Ingest) markHidden(t *table) (hides bool, err error) {
	for i := range g.records {
		key, _ := g.record(i)
		if t.reader.Excludes(sstable.NewProbe(key)) || !t.mayHold(key) {
			continue
		}
		switch r, found, _, err := t.newest(nil, key, entry.MaxSeq, true); {
		case err != nil:
			g.db.noticeDamage(err)
			return false, err
		case found && r.kind == entry.KindDelete:
			return false, ErrNoIngest
		case found:
			g.records[i].isHidden, hides = true, true
		}
	}
	return hides, nil
}

// publish makes the version with the table current, and completes the last edit.
func (g *Ingest) publish(p Publisher, v *version, leaves sum.Range, last *change) {
	d := g.db
	s := d.acquire()
	defer s.release()
	sums, tallies := new(sum.Leaves), new(tally.Table)
	for i, r := range g.records {
		switch key, note := g.record(i); {
		case r.isHidden:
		case s.hasInMemory(key), s.ranges.newest(key, entry.MaxSeq) > g.seq:
			last.consistentAt = d.visible.Load()
		default:
			hash, changes := p.Added(key, note)
			sums.Xor(leafOf(key), hash)
			tallies.Apply(changes)
		}
	}
	last.edit.Sums, last.edit.Dates = sums, tallies.Dates.Append(nil)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sums.isDated = d.sums.isDated || tallies.Dates != nil
	d.sums.flushed.Add(sums)
	d.sums.showLeaves(leaves)
	last.edit.Tallies = tallies
	d.sums.tallies.Add(tallies)
	for page := leaves.Lo / sum.PageLeaves; page*sum.PageLeaves < leaves.Hi; page++ {
		d.sums.ingests[page]++
	}
	now := d.state.Load()
	d.publish(now.active, now.immutable, v, now.ranges)
}

// recordSums is the third step.
func (d *DB) recordSums(leaves sum.Range, last *change) error {
	err := d.awaitDurable(last.consistentAt)
	if err == nil {
		err = d.record(last)
	}
	if err == nil {
		d.renewGrownManifest()
		return nil
	}
	// The manifest lacks the sums, so memory must lack them too. RebuildSums then corrects both.
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sums.flushed.Add(last.edit.Sums)
	d.sums.markInexact(leaves)
	d.sums.showLeaves(leaves)
	return err
}

// withdraw takes the first step back.
func (d *DB) withdraw(tables []*table, last *change) error {
	for _, t := range tables {
		last.edit.Removed = append(last.edit.Removed, t.Number)
	}
	if err := d.record(last); err != nil {
		// The manifest has a table that compactions do not know.
		d.tree.unknown = d.refusePermanently(err)
		return d.tree.unknown
	}
	for _, t := range tables {
		t.obsolete.Store(true)
	}
	return ErrNoIngest
}

// pause keeps new jobs from being chosen, and returns the running ones. The caller holds the tree's mutex.
func (c *compactor) pause() []*job {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused = true
	return slices.Clone(c.running)
}

func (c *compactor) resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused = false
	c.idle.Broadcast()
	c.notify()
}
