package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/sum"
	"kvstore/storage/internal/wal"
	"kvstore/storage/manifest"
)

// recover loads the engine's state: the tables of the manifest, and the later operations in the
// logs. The replayed operations are written to tables at once, and one new manifest includes them.
// Until that manifest is current, a crash leaves the old state, and recovery starts again.
func (d *DB) recover() error {
	d.errLost = d.newLostError()
	files, err := listFiles(d.fs, d.dir)
	if err != nil {
		return err
	}
	state, err := manifest.Load(d.fs, d.dir)
	if errors.Is(err, fs.ErrNotExist) {
		if err := d.checkNew(files); err != nil {
			return err
		}
		state, err = manifest.NewState(), nil
		state.Exact = sum.All()
	}
	if err != nil {
		return err
	}
	d.tree.state, d.streams = state, wal.NewStreams(state.Applied)
	d.nextFile.Store(max(state.Next, files.last+1))
	if err := d.openTables(); err != nil {
		return err
	}
	r := newReplay(d)
	if err := r.run(files.logs); err != nil {
		r.builder.abandon()
		return err
	}
	if len(r.held) > 0 {
		if err := r.keepLogs(files.logs); err != nil {
			return err
		}
	}
	if err := d.finishRecovery(r); err != nil {
		return err
	}
	d.removeObsolete(files)
	return nil
}

// checkNew checks that a directory without CURRENT is new. An interrupted first Open may have left
// an empty log, but no operations.
func (d *DB) checkNew(files fileSet) error {
	missing := &CorruptError{File: d.name(manifest.CurrentName), Reason: "it is missing, but there are tables or logs"}
	if len(files.tables) > 0 {
		return missing
	}
	for _, n := range files.logs {
		info, err := d.fs.Stat(d.name(logName(n)))
		if err != nil {
			return err
		}
		if info.Size > wal.HeaderSize {
			return missing
		}
	}
	// That of a deleted engine may name a manifest with the number that the new one gets.
	err := d.fs.Remove(d.name(manifest.SyncedName))
	return ignoreIf(errors.Is(err, fs.ErrNotExist), err)
}

// openTables opens the tables of the manifest. It publishes a read state with them and an empty
// memtable.
func (d *DB) openTables() error {
	var byLevel [levels + 1][]*table
	defer func() {
		for _, t := range slices.Concat(byLevel[:]...) {
			d.releaseTable(t)
		}
	}()
	damaged, err := d.openEach(&byLevel, slices.Sorted(maps.Keys(d.tree.state.Tables)))
	if len(unreadable(damaged)) > 0 && d.awaitDevice() {
		damaged, err = d.openEach(&byLevel, slices.Sorted(maps.Keys(damaged)))
	}
	if err := cmp.Or(err, d.checkDisk(unreadable(damaged))); err != nil {
		return err
	}
	for _, n := range slices.Sorted(maps.Keys(damaged)) {
		t, err := d.openDamagedTable(d.tree.state.Tables[n], damaged[n])
		if err != nil {
			return err
		}
		byLevel[t.Level] = append(byLevel[t.Level], t)
	}
	if err := checkLevels(byLevel); err != nil {
		return err
	}
	v := newVersion(byLevel, d.tree.state.Flushed)
	whole := d.tree.state.Edit()
	v.lost = newLostSet(whole.Marks)
	d.sums.load(d.tree.state)
	d.active = d.newMemoryTable(d.sums.newLayer())
	d.publish(d.active, nil, v, newRangeSet(whole.Ranges))
	d.releaseVersion(v)
	for _, damage := range damaged {
		d.noticeDamage(damage)
	}
	return nil
}

// openEach adds tables of the manifest to their levels. It returns the damaged ones.
func (d *DB) openEach(byLevel *[levels + 1][]*table, numbers []uint64) (damaged map[uint64]*CorruptError, _ error) {
	damaged = map[uint64]*CorruptError{}
	tables, errs := d.openSideBySide(numbers)
	for _, t := range slices.DeleteFunc(tables, func(t *table) bool { return t == nil }) {
		byLevel[t.Level] = append(byLevel[t.Level], t)
	}
	for i, n := range numbers {
		err := errs[i]
		switch damage, isDamaged := errors.AsType[*CorruptError](err); {
		case err == nil:
		case errors.Is(err, fs.ErrNotExist):
			// The end of the manifest may be damaged. The files that replaced the table then exist, but are unknown.
			return nil, &CorruptError{File: d.name(tableName(n)), Reason: "the table is missing"}
		case !isDamaged:
			return nil, err
		default:
			damaged[n] = damage
		}
	}
	return damaged, nil
}

// openSideBySide opens tables of the manifest. Each takes several reads, and a large store has tens of thousands.
func (d *DB) openSideBySide(numbers []uint64) ([]*table, []error) {
	const mostOpeners, tablesEach = 16, 64
	tables, errs := make([]*table, len(numbers)), make([]error, len(numbers))
	openers := min(len(numbers)/tablesEach+1, mostOpeners, d.options.MaxOpenTables)
	var wg sync.WaitGroup
	for first := range openers {
		wg.Go(func() {
			for i := first; i < len(numbers); i += openers {
				tables[i], errs[i] = d.openTable(d.tree.state.Tables[numbers[i]])
			}
		})
	}
	wg.Wait()
	return tables, errs
}

func (d *DB) newMemoryTable(sums *sumLayer) *memoryTable {
	return &memoryTable{table: d.newMemtable(), sums: sums}
}

// checkLevels verifies that the tables of each level below 0 do not overlap. Lookups rely on that.
func checkLevels(byLevel [levels + 1][]*table) error {
	for level := 1; level < levels; level++ {
		tables := slices.SortedFunc(slices.Values(byLevel[level]), func(a, b *table) int {
			return bytes.Compare(a.Smallest, b.Smallest)
		})
		for i := 1; i < len(tables); i++ {
			if a, b := tables[i-1], tables[i]; bytes.Compare(a.Largest, b.Smallest) >= 0 {
				return corrupt.New("manifest", 0, "tables %d and %d of level %d overlap", a.Number, b.Number, level)
			}
		}
	}
	return nil
}

// finishRecovery creates a new log, and a manifest that includes the replayed tables.
func (d *DB) finishRecovery(r *replay) error {
	tables := r.builder.done
	w, err := d.createLog()
	if err != nil {
		d.dropTables(tables)
		return err
	}
	d.pending = segment{log: w, record: wal.Begin(nil)}
	last, err := d.carryReplayed(r, w)
	if err != nil {
		d.dropTables(tables)
		return err
	}
	c := change{edit: manifest.Edit{Log: w.Number(), Flushed: r.last, Applied: d.streams.Applied()}, added: tables}
	for _, rd := range d.state.Load().ranges.list() {
		if rd.Seq > d.tree.state.Flushed {
			c.edit.Ranges = append(c.edit.Ranges, rd)
		}
	}
	for _, t := range tables {
		c.edit.Added = append(c.edit.Added, t.Table)
	}
	replayed := d.active.sums
	if n := len(r.held); n > 0 {
		// The replayed operations stay in the logs until they are flushed.
		c.edit = manifest.Edit{Log: r.held[n-1].log}
	} else {
		replayed.addTo(&c.edit)
		c.edit.Dates = replayed.tallies.Dates.Append(nil)
	}
	number := d.nextFile.Add(1) - 1
	c.edit.Next = d.nextFile.Load()
	if err := d.tree.state.Apply(&c.edit); err != nil {
		return fmt.Errorf("add replayed tables: %w", err)
	}
	d.tree.manifest, err = manifest.Create(d.fs, d.dir, number, d.tree.state)
	if err != nil {
		// The new manifest may still be on the disk, so the table files stay. The next Open knows
		// whether it needs them.
		for _, t := range tables {
			d.releaseTable(t)
		}
		return err
	}
	if len(r.held) == 0 {
		d.active = d.newMemoryTable(d.sums.newLayer())
	}
	if d.active.log = w.Number(); last > r.last {
		d.active.last, d.active.entryBytes = last, d.streams.Bytes()
	}
	s := d.state.Load()
	d.publish(d.active, r.held, s.version, s.ranges)
	c.edit.Inexact = nil // already applied
	d.install(&c)
	if len(r.held) == 0 {
		d.foldSums(replayed)
	}
	d.seq = last
	d.visible.Store(last)
	d.written.Store(last)
	d.durable.Store(last)
	return nil
}

// fileSet lists the engine's files in a directory by kind. last is the largest file number.
type fileSet struct {
	tables, logs []uint64
	others       []string
	last         uint64
}

type lister interface {
	List(dir string) ([]string, error)
}

// listFiles classifies the names in a directory. It ignores names that the engine does not use.
func listFiles(l lister, dir string) (fileSet, error) {
	names, err := l.List(dir)
	if err != nil {
		return fileSet{}, err
	}
	var f fileSet
	for _, name := range names {
		base, ext, _ := strings.Cut(name, ".")
		manifestNumber, isManifest := strings.CutPrefix(base, "MANIFEST-")
		if isManifest {
			base = manifestNumber
		}
		number, err := strconv.ParseUint(base, 10, 64)
		switch {
		case ext == "tmp":
			f.others = append(f.others, name)
			continue
		case err != nil:
			continue
		case isManifest && ext == "":
			f.others = append(f.others, name)
		case ext == "sst":
			f.tables = append(f.tables, number)
		case ext == "log":
			f.logs = append(f.logs, number)
		default:
			continue
		}
		f.last = max(f.last, number)
	}
	slices.Sort(f.tables)
	slices.Sort(f.logs)
	return f, nil
}

// removeObsolete removes the files that the new manifest does not need: those of interrupted work,
// replayed logs and old manifests.
func (d *DB) removeObsolete(f fileSet) {
	for _, n := range f.tables {
		if _, ok := d.tree.state.Tables[n]; !ok {
			d.cleaner.remove(d.name(tableName(n)))
		}
	}
	for _, n := range f.logs {
		if len(d.state.Load().immutable) == 0 || n < d.tree.state.Log {
			d.cleaner.remove(d.name(logName(n)))
		}
	}
	for _, name := range f.others {
		if strings.HasSuffix(name, ".tmp") {
			// The name is used again, so the cleaner could remove a new file. One that stays is overwritten.
			_ = d.fs.Remove(d.name(name))
		} else {
			d.cleaner.remove(d.name(name))
		}
	}
}
