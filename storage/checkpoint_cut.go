package storage

import (
	"errors"
	"fmt"
	"slices"

	"kvstore/storage/manifest"
)

// errCutMissed says that the tables were never the content of a cut alone. On a nearly full disk a flush drops
// records that later writes hide.
var errCutMissed = errors.New("the tables depend on later writes")

// Cut is the content of the engine at one moment, on its way to a checkpoint. Taking it costs only a change of
// the memtable. Its tables are known once the memtables before it are flushed.
type Cut struct {
	db   *DB
	last *memoryTable // the newest memtable with older writes, or nil
	seq  uint64       // of the last of them
	// state has the tables. It is nil before they are known, and after isMissed. Both are guarded by the
	// tree's mutex.
	state    *manifest.State
	isMissed bool
}

// Cut fixes the content for a checkpoint without waiting for a flush. No later write is part of it. The caller
// must call Close soon, because no file is removed until then.
func (d *DB) Cut() (*Cut, error) {
	if err := d.enter(); err != nil {
		return nil, err
	}
	d.cleaner.holdFiles()
	c := &Cut{db: d}
	d.mu.Lock()
	err := d.retireActive()
	if c.last = d.lastImmutable(); err == nil {
		for _, m := range d.state.Load().immutable {
			c.seq = max(c.seq, m.last)
		}
		d.cuts = append(d.cuts, c)
	}
	d.mu.Unlock()
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// fixCuts gives the present tables to the cuts whose memtables are flushed. isLastChance says that a flush of
// later writes follows. The caller holds the tree's mutex.
func (d *DB) fixCuts(isLastChance bool) {
	d.mu.Lock()
	cuts := slices.Clone(d.cuts)
	d.mu.Unlock()
	for _, c := range cuts {
		if c.state != nil || c.isMissed || d.tree.state.Flushed < c.seq {
			continue
		}
		if state, whole := d.manifestStateHeld(); whole {
			c.state = state
		} else {
			c.isMissed = isLastChance
		}
	}
}

// Checkpoint is DB.CheckpointThen for the content of the cut. It never copies a table, so it fails on a file system
// without links.
func (c *Cut) Checkpoint(dir string) error {
	if err := c.checkpoint(dir); err != nil {
		return fmt.Errorf("checkpoint to %s: %w", dir, err)
	}
	return nil
}

func (c *Cut) checkpoint(dir string) error {
	d := c.db
	if err := d.prepareCheckpoint(dir); err != nil {
		return err
	}
	d.flushWaiters.Add(1)
	d.mu.Lock()
	err := d.awaitFlush(c.last)
	d.mu.Unlock()
	if d.flushWaiters.Add(-1); err != nil {
		return err
	}
	d.tree.mu.lock()
	d.fixCuts(false)
	state := c.state
	d.tree.mu.unlock()
	if state == nil {
		return errCutMissed
	}
	return d.writeCheckpoint(dir, state, d.fs.Link)
}

// Close ends the cut. It must be called once.
func (c *Cut) Close() {
	d := c.db
	d.mu.Lock()
	d.cuts = slices.DeleteFunc(d.cuts, func(other *Cut) bool { return other == c })
	d.mu.Unlock()
	d.cleaner.releaseFiles()
	d.background.Done()
}
