package offline

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"kvstore/storage"
	"kvstore/storage/corrupt"
	"kvstore/storage/internal/wal"
	"kvstore/storage/manifest"
	"kvstore/storage/plural"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

// File is the result of Check for one file.
type File struct {
	Name string
	Size int64
	// Text is a short description of the content.
	Text string
	// Damage lists the failed checks. The file is damaged if there are any.
	Damage []*corrupt.Error
	// Newer is set if a newer release wrote the file. Nothing else is known about it then.
	Newer *corrupt.NewerError
}

// Summary is the total result of Check.
type Summary struct {
	Files, Damaged, Newer int
	Bytes                 int64
	// Lost counts the key ranges that lost records to earlier damage and wait to be repaired from
	// other replicas.
	Lost int
}

// Check verifies all data in the engine's directory: the manifest, every block of every table with
// its checksum, the order of the keys, indexes, filters and counts, and every record of every log.
// It calls report for each file.
func Check(fsys vfs.FS, dir string, report func(File)) (s Summary, err error) {
	d, err := open(fsys, dir)
	if err != nil {
		return s, err
	}
	defer d.close()
	c := checker{directory: d, summary: &s, report: report}
	state, err := c.manifest()
	if err != nil {
		return s, err
	}
	if err := c.tables(state); err != nil {
		return s, err
	}
	return s, c.logs(state)
}

type checker struct {
	*directory
	summary *Summary
	report  func(File)
}

func (c *checker) addFile(f File) {
	c.summary.Files++
	c.summary.Bytes += f.Size
	if len(f.Damage) > 0 {
		c.summary.Damaged++
	}
	if f.Newer != nil {
		c.summary.Newer++
	}
	c.report(f)
}

// manifest checks the manifest and returns its state, or nil if it is damaged.
func (c *checker) manifest() (*manifest.State, error) {
	f := File{Name: c.manifestName()}
	if f.Name == "" {
		f.Name = manifest.CurrentName
	} else if info, err := c.fs.Stat(c.name(f.Name)); err == nil {
		f.Size = info.Size
	}
	state, err := manifest.Load(c.fs, c.path)
	damage, damaged := damageOf(err)
	newer, isNewer := newerOf(err)
	switch {
	case isNewer:
		f.Newer = newer
	case errors.Is(err, fs.ErrNotExist):
		f.Damage = append(f.Damage, corrupt.New(c.name(manifest.CurrentName), 0, "it is missing"))
	case damaged:
		f.Damage = append(f.Damage, damage)
	case err != nil:
		return nil, err
	default:
		c.summary.Lost = len(state.Marks)
		f.Text = fmt.Sprintf("%s, %s", plural.Of(len(state.Tables), "table"), plural.Of(len(state.Ranges), "range deletion"))
		if state.Repaired {
			f.Text += ", repaired"
		}
		f.Damage = append(f.Damage, overlaps(c.name(f.Name), state)...)
	}
	c.addFile(f)
	if err != nil {
		return nil, nil
	}
	return state, nil
}

// overlaps returns an error for each pair of overlapping tables in the levels below 0, and of value tables.
func overlaps(name string, state *manifest.State) (found []*corrupt.Error) {
	var levels [manifest.ValueLevel + 1][]manifest.Table
	for _, t := range state.Tables {
		levels[t.Level] = append(levels[t.Level], t)
	}
	apart := levels[manifest.ValueLevel]
	slices.SortFunc(apart, func(a, b manifest.Table) int { return cmp.Compare(a.Values.First, b.Values.First) })
	for i := 1; i < len(apart); i++ {
		if a, b := apart[i-1], apart[i]; a.Values.Last >= b.Values.First {
			found = append(found, corrupt.New(name, 0, "value tables %d and %d have the same origins", a.Number, b.Number))
		}
	}
	for level, tables := range levels[1:manifest.Levels] {
		slices.SortFunc(tables, func(a, b manifest.Table) int { return bytes.Compare(a.Smallest, b.Smallest) })
		for i := 1; i < len(tables); i++ {
			if a, b := tables[i-1], tables[i]; bytes.Compare(a.Largest, b.Smallest) >= 0 {
				found = append(found, corrupt.New(name, 0, "tables %d and %d of level %d overlap", a.Number, b.Number, level+1))
			}
		}
	}
	return found
}

// tables checks the existing tables, and reports missing ones. Without a state it checks all
// tables.
func (c *checker) tables(state *manifest.State) error {
	numbers := slices.Clone(c.files.Tables)
	if state != nil {
		for n := range state.Tables {
			if !slices.Contains(numbers, n) {
				numbers = append(numbers, n)
			}
		}
		slices.Sort(numbers)
	}
	for _, n := range numbers {
		f := File{Name: storage.TableName(n)}
		var want *manifest.Table
		if state != nil {
			if t, ok := state.Tables[n]; ok {
				want = &t
			} else {
				f.Text = "not in use; the next start removes it"
				if info, err := c.fs.Stat(c.name(f.Name)); err == nil {
					f.Size = info.Size
				}
				c.addFile(f)
				continue
			}
		}
		if err := c.table(&f, n, want); err != nil {
			return err
		}
		c.addFile(f)
	}
	return nil
}

// table checks one table, and compares it with its entry in the manifest if there is one.
func (c *checker) table(f *File, number uint64, want *manifest.Table) error {
	r, size, err := openTable(c.directory, number)
	f.Size = size
	if damage, ok := damageOf(err); ok {
		f.Damage = append(f.Damage, damage)
		return nil
	}
	if newer, ok := newerOf(err); ok {
		f.Newer = newer
		return nil
	}
	if err != nil {
		return err
	}
	info := r.Info()
	f.Text = plural.Of(int(info.Entries), "record")
	if want != nil {
		f.Text = levelName(want.Level) + ", " + f.Text
		f.Damage = append(f.Damage, differences(c.name(f.Name), &info, want)...)
	}
	lost, err := r.VerifyAll()
	if newer, ok := newerOf(err); ok {
		f.Newer, err = newer, nil
	}
	for _, l := range lost {
		f.Damage = append(f.Damage, l.Damage)
	}
	return errors.Join(err, r.Close())
}

// differences compares the properties of a table with its entry in the manifest.
func differences(name string, info *sstable.Info, want *manifest.Table) (found []*corrupt.Error) {
	if info.Size != want.Size {
		found = append(found, corrupt.New(name, info.Size, "the table has %d bytes, but the manifest says %d", info.Size, want.Size))
	}
	sameCounts := info.Entries == want.Entries && info.Deletes == want.Deletes && info.Referenced == want.Referenced
	sameKeys := bytes.Equal(info.Smallest, want.Smallest) && bytes.Equal(info.Largest, want.Largest)
	samePlace := info.MinSeq == want.MinSeq && info.MaxSeq == want.MaxSeq && info.IsValues == (want.Level == manifest.ValueLevel)
	if !sameCounts || !sameKeys || !samePlace {
		found = append(found, corrupt.New(name, 0, "its properties differ from those in the manifest"))
	}
	return found
}

// openTable opens a table without a cache. It reports a missing table as damage.
func openTable(d *directory, number uint64) (r *sstable.Reader, size int64, err error) {
	name := d.name(storage.TableName(number))
	f, size, err := d.pool.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, corrupt.New(name, 0, "the table is missing")
	}
	if err != nil {
		return nil, 0, err
	}
	if r, err = sstable.Open(f, size, sstable.ReaderOptions{FileNum: number, Name: name}); err != nil {
		f.Close()
		return nil, size, err
	}
	return r, size, nil
}

// logs checks the logs. Without a state it is unknown which operations the tables already have.
func (c *checker) logs(state *manifest.State) error {
	s := logScan{dir: c.directory, streams: wal.NewStreams(nil)}
	first := uint64(0)
	if state == nil {
		s.lenient = true
	} else {
		s.last, first, s.streams = state.Flushed, state.Log, wal.NewStreams(state.Applied)
	}
	if state == nil && len(c.files.Logs) > 0 {
		s.last = beforeFirst(c.directory)
	}
	if err := s.run(first); err != nil {
		return err
	}
	for _, l := range s.states {
		f := File{Name: storage.LogName(l.number), Size: l.size, Damage: l.damage, Newer: l.newer}
		f.Text = "empty"
		if l.records > 0 {
			f.Text = fmt.Sprintf("%s, %s", plural.Of(l.records, "record"), plural.Of(int(l.ops), "operation"))
		}
		if l.torn != nil {
			f.Text += fmt.Sprintf(", a torn end at offset %d, which a crash leaves", l.torn.Offset)
		}
		c.addFile(f)
	}
	return nil
}

// levelName returns the name of a level, or that of the value tables.
func levelName(level int) string {
	if level == manifest.ValueLevel {
		return "long values"
	}
	return fmt.Sprint("level ", level)
}
