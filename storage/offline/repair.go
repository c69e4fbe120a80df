package offline

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"kvstore/storage"
	"kvstore/storage/corrupt"
	"kvstore/storage/key"
	"kvstore/storage/manifest"
	"kvstore/storage/plural"
	"kvstore/storage/vfs"
)

// Options are the options of Repair.
type Options struct {
	// Forget removes the marks of lost records. Reads there then return the remaining records
	// instead of an error. Records from sound tables of the quarantine count as remaining.
	Forget bool
}

// Report is the result of Repair.
type Report struct {
	// Steps describes in order what was done and dropped, one line each.
	Steps []string
	// Lost holds the key ranges that wait to be repaired from other replicas.
	Lost []storage.Range
	// Damaged reports whether the directory was damaged.
	Damaged bool
}

// Repair makes a damaged directory openable; see the package comment. It does not change an intact
// directory. If a newer release wrote the directory, it changes nothing and returns a
// *storage.NewerError.
func Repair(ctx context.Context, fsys vfs.FS, dir string, o Options) (*Report, error) {
	r := &repair{options: o, result: &Report{}}
	if err := r.run(fsys, dir); err != nil {
		return r.result, err
	}
	if err := r.tables(ctx); err != nil {
		return r.result, fmt.Errorf("repair the tables of %s: %w", dir, err)
	}
	return r.result, nil
}

// RepairLogs is the part of Repair that lets the engine open. It reads the tables only if the
// manifest is lost. If there was damage, the engine then reports storage.DB.Repaired.
func RepairLogs(fsys vfs.FS, dir string) (*Report, error) {
	r := &repair{result: &Report{}}
	return r.result, r.run(fsys, dir)
}

// run locks a directory, and repairs its manifest and its logs.
func (r *repair) run(fsys vfs.FS, dir string) (err error) {
	if r.directory, err = open(fsys, dir); err != nil {
		return err
	}
	if err = r.checkVersions(); err == nil {
		err = r.repairFiles()
	}
	if closed := r.close(); err == nil {
		err = closed
	}
	if err != nil {
		return fmt.Errorf("repair %s: %w", dir, err)
	}
	return nil
}

type repair struct {
	*directory
	options Options
	result  *Report
	state   *manifest.State
	// next is the next unused file number.
	next uint64
	// changed reports that the manifest must be rewritten.
	changed bool
}

func (r *repair) report(format string, args ...any) {
	r.result.Damaged = true
	r.result.Steps = append(r.result.Steps, fmt.Sprintf(format, args...))
}

// newNumber returns an unused file number.
func (r *repair) newNumber() uint64 {
	r.next++
	return r.next - 1
}

// everything returns the range of all keys. The first key has token 0.
func everything() storage.Range {
	return storage.Range{Lo: key.AppendToken(nil, 0), Hi: bytes.Repeat([]byte{0xff}, 32)}
}

// markAllLost marks all keys as having lost operations up to seq.
func (r *repair) markAllLost(seq uint64) {
	r.changed = true
	all := everything()
	id := r.newNumber()
	r.state.Marks[id] = manifest.Mark{ID: id, Seq: seq, Lo: all.Lo, Hi: all.Hi}
}

// repairFiles repairs the manifest and the logs.
func (r *repair) repairFiles() error {
	if err := r.probeDevice(); err != nil { // or each file would look damaged
		return err
	}
	r.next = r.files.Last + 1
	old := r.manifestName()
	lenient, err := r.manifest()
	if err != nil {
		return err
	}
	if !lenient {
		if err := r.replaceMissing(); err != nil {
			return err
		}
	}
	if err := r.logs(lenient); err != nil {
		return err
	}
	if !r.changed && !r.result.Damaged {
		return nil
	}
	if err := r.saveState(); err != nil || old == "" {
		return err
	}
	return r.quarantine(old)
}

// saveState makes the state that of a new manifest, which tells of the repair.
func (r *repair) saveState() error {
	number := r.newNumber()
	r.state.Next, r.state.Repaired = r.next, true
	l, err := manifest.Create(r.fs, r.path, number, r.state)
	if err != nil {
		return err
	}
	return l.Close()
}

// manifest loads or rebuilds the state of the tree. lenient reports that it was rebuilt, so that
// logs may repeat operations that the tables have.
func (r *repair) manifest() (lenient bool, err error) {
	r.state, err = manifest.Load(r.fs, r.path)
	if err == nil {
		r.next = max(r.next, r.state.Next)
		err = r.contradiction(r.state)
		if err == nil {
			return false, nil
		}
	}
	if _, ok := damageOf(err); !ok && !notExist(err) {
		return false, err
	}
	r.report("the manifest: %v", err)
	base := r.manifestName()
	partial, whole := manifest.NewState(), false
	if base != "" {
		if partial, whole, err = manifest.Salvage(r.fs, r.name(base)); err != nil {
			return false, err
		}
	}
	r.next = max(r.next, partial.Next)
	if whole {
		err = r.contradiction(partial)
		if err == nil {
			r.state, r.changed = partial, true
			r.report("%s is intact: %s names it again; nothing was lost", base, manifest.CurrentName)
			return false, nil
		}
		if _, ok := damageOf(err); !ok {
			return false, err
		}
	}
	return true, r.rebuild(partial)
}

// contradiction returns an error if a state cannot be the current one, because a file that it names
// was replaced. Damage at the end of a manifest looks like a truncated edit. The files created by
// that lost edit then exist instead.
func (r *repair) contradiction(s *manifest.State) error {
	if err := r.checkMissing(s); err != nil {
		return err
	}
	if name := storage.LogName(s.Log); s.Log != 0 {
		if there, err := r.exists(name); err != nil {
			return err
		} else if !there {
			return corrupt.New(r.name(name), 0, "the log is missing")
		}
	}
	if found := overlaps(r.name(r.manifestName()), s); len(found) > 0 {
		return found[0]
	}
	return nil
}

// tables opens the engine and lets it salvage its damaged tables. This also proves that the
// directory opens.
func (r *repair) tables(ctx context.Context) error {
	var found []storage.Damage
	db, err := storage.Open(r.path, storage.Options{
		FS: r.fs, CacheSize: 1 << 20, CompactionWorkers: 1, MaxOpenTables: maxOpenTables,
		OnDamage: func(d storage.Damage) { found = append(found, d) },
	})
	if err != nil {
		return err
	}
	err = db.Scrub(ctx)
	for _, d := range found {
		r.report("%v: the readable records were written to new tables; the file is in %s", d.Err, r.name(storage.QuarantineName))
		if d.Values > 0 {
			r.report("  it has lost %s", plural.Of(d.Values, "long value"))
		}
		for _, l := range d.Lost {
			r.report("  it may have lost records of the keys from %s to %s", Key(l.Lo), Key(l.Hi))
		}
	}
	hasLost := r.result.Damaged // taking data back loses no write
	if err == nil {
		err = r.takeBack(db)
	}
	if n := len(db.Lost()); r.options.Forget && n > 0 && err == nil {
		hasLost = true
		r.report("removed the marks of %s with lost records; reads there return the remaining records", plural.Of(n, "range"))
	}
	if hasLost && err == nil {
		err = db.NoteRepair()
	}
	if r.options.Forget && err == nil {
		err = db.ClearLost(nil, everything().Hi)
	}
	r.result.Lost = db.Lost()
	return errors.Join(err, db.Close())
}

// takeBack takes lost data back from the sound tables of the quarantine.
func (r *repair) takeBack(db *storage.DB) error {
	taken, err := db.TakeBack(r.options.Forget)
	if taken.Values > 0 {
		r.report("took %s back from sound tables in %s", plural.Of(taken.Values, "long value"), r.name(storage.QuarantineName))
	}
	if taken.Records > 0 {
		r.report("took %s back from sound tables in %s", plural.Of(taken.Records, "record"), r.name(storage.QuarantineName))
	}
	if taken.Unused > 0 {
		r.report("%s has lost records in %s: --forget-lost takes them back, perhaps with keys that were deleted since",
			r.name(storage.QuarantineName), plural.Of(taken.Unused, "sound table"))
	}
	return err
}

// describe returns the text of a damage error without the file name.
func describe(e *corrupt.Error) string { return fmt.Sprintf("at offset %d: %s", e.Offset, e.Reason) }

// fillerKey returns the key whose deletions replace lost operations. It is not used otherwise.
func fillerKey() []byte { return key.AppendSystem(nil, 0xff, []byte("lost")) }
