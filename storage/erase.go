package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvstore/storage/manifest"
)

// Erase looks whether a wait has ended after an eighth of the time that it has waited, within these bounds.
const shortestErasePoll, longestErasePoll = 2 * time.Millisecond, 500 * time.Millisecond

// EraseProgress says how far Erase is.
type EraseProgress struct {
	// Step names what it does, or waits for.
	Step string
	// Done is the part of the Total bytes of tables that it has passed.
	Done, Total int64
}

// Erase removes from all files the records that were overwritten or deleted before the call, and the keys of those
// deletions. It reads the tree, and rewrites only the tables that have such records, one at a time. So it needs
// space for one table, and its work does not grow with later writes. It pauses like a compaction.
//
// Erase waits for the snapshots, iterators and checkpoints under way that still have such records. It does not know
// of finished checkpoints, whose links keep the old tables. It fails if the disk has no room, or if the quarantine
// has to stay. A later call does not rewrite the finished tables again. Calls must not overlap.
func (d *DB) Erase(ctx context.Context, report func(EraseProgress)) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	e := erasure{db: d, ctx: ctx, report: report, seq: d.visible.Load()}
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{"flushing the memtable", d.Flush},
		{"waiting for snapshots", e.awaitOlderReaders},
		{"rewriting tables", e.rewriteTree},
		{"rewriting value tables", e.rewriteValues},
		{"waiting for readers of old files", e.removeOldFiles},
		{"emptying the quarantine", d.emptyQuarantine},
	} {
		e.progress.Step = step.name
		report(e.progress)
		if err := step.run(); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// erasure is one call of Erase.
type erasure struct {
	db       *DB
	ctx      context.Context
	report   func(EraseProgress)
	progress EraseProgress
	// seq is the last operation before the call.
	seq uint64
}

// await polls until isOver returns true or an error. Compactions pause while the log refuses writes, so that ends the
// wait too.
func (e *erasure) await(isOver func() (bool, error)) error {
	for began := time.Now(); ; {
		if over, err := isOver(); over || err != nil {
			return err
		}
		if err := e.db.logError(); err != nil {
			return err
		}
		select {
		case <-time.After(min(max(time.Since(began)/8, shortestErasePoll), longestErasePoll)):
		case <-e.ctx.Done():
			return e.ctx.Err()
		}
	}
}

// awaitOlderReaders waits for the snapshots that see hidden records, and for the ingests that may bring some.
func (e *erasure) awaitOlderReaders() error {
	c := &e.db.compactor
	return e.await(func() (bool, error) {
		snapshots := e.db.openSnapshots()
		c.mu.Lock()
		defer c.mu.Unlock()
		hasOlderIngest := slices.ContainsFunc(c.ingests, func(g *Ingest) bool { return g.seq < e.seq })
		return !hasOlderIngest && (len(snapshots) == 0 || snapshots[0] >= e.seq), nil
	})
}

// rewriteTree passes the levels twice, because a deletion can go only after the records below it.
func (e *erasure) rewriteTree() error {
	e.progress.Total = e.db.state.Load().version.size
	if err := e.run(&pass{seq: e.seq}); err != nil {
		return err
	}
	return e.run(&pass{seq: e.seq, onlyDeletions: true})
}

// rewriteValues collects the values whose references rewriteTree has dropped.
func (e *erasure) rewriteValues() error {
	damaged, err := e.db.listQuarantine()
	if err != nil {
		return err
	}
	err = e.run(&pass{level: valueLevel, endOrigin: e.db.nextFile.Load(), allValues: len(damaged) > 0})
	if err == nil {
		e.progress.Done = e.progress.Total // the pass skips the value tables without garbage
	}
	return err
}

// run lets the compaction workers do a pass, and waits for its end.
func (e *erasure) run(p *pass) error {
	c, before := &e.db.compactor, e.progress.Done
	c.setPass(p)
	defer c.setPass(nil)
	return e.await(func() (bool, error) {
		c.notify()
		c.mu.Lock()
		passed, isOver, err := p.bytes, p.isOver, p.err
		c.mu.Unlock()
		if !p.onlyDeletions {
			e.progress.Done = min(before+passed, e.progress.Total)
			e.report(e.progress)
		}
		return isOver, err
	})
}

// removeOldFiles waits until the cleaner has removed the tables, logs and manifests that were replaced so far. The
// manifest is renewed first, because its edits have the first and last keys of all former tables.
func (e *erasure) removeOldFiles() error {
	d := e.db
	d.tree.mu.lock()
	err, old := d.tree.unknown, d.tree.manifest.Number()
	if err == nil {
		d.renewManifest()
	}
	isRenewed, firstLog := d.tree.manifest.Number() != old, d.tree.state.Log
	d.tree.mu.unlock()
	if !isRenewed {
		return cmp.Or(err, errors.New("the manifest cannot be replaced"))
	}
	replaced, err := d.replacedFiles(firstLog, old)
	if err != nil {
		return err
	}
	err = e.await(func() (bool, error) {
		left, err := d.replacedFiles(firstLog, old)
		maps.DeleteFunc(replaced, func(name string, _ bool) bool { return !left[name] })
		return len(replaced) == 0, err
	})
	if err != nil {
		return err
	}
	return d.fs.SyncDir(d.dir)
}

// replacedFiles returns which of these files exist: the logs before firstLog, a manifest, and the tables that are not in
// the tree. That includes the tables that running jobs are writing.
func (d *DB) replacedFiles(firstLog, oldManifest uint64) (names map[string]bool, _ error) {
	v := d.state.Load().version
	files, err := listFiles(d.fs, d.dir)
	names = map[string]bool{}
	for _, number := range files.tables {
		names[tableName(number)] = true
	}
	v.eachTable(func(t *table) { delete(names, tableName(t.Number)) })
	for _, number := range files.logs {
		if number < firstLog {
			names[logName(number)] = true
		}
	}
	if name := manifest.Name(oldManifest); slices.Contains(files.others, name) {
		names[name] = true
	}
	return names, err
}
