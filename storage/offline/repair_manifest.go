package offline

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"

	"kvstore/storage"
	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/manifest"
	"kvstore/storage/plural"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

func notExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// rebuild creates a state from the existing tables. partial is the readable part of the manifest.
func (r *repair) rebuild(partial *manifest.State) error {
	r.state = manifest.NewState()
	r.state.Applied = partial.Applied // the tables do not say how far they are ahead of it
	var walks []*sstable.Salvage
	var readers []*sstable.Reader
	var used []uint64
	defer func() {
		for _, reader := range readers {
			_ = reader.Close() // it was only read
		}
	}()
	last := partial.Flushed
	for _, n := range r.files.Tables {
		reader, err := r.openConfirmed(n)
		if damage, ok := damageOf(err); ok {
			r.report("%s %s: dropped", storage.TableName(n), describe(damage))
			used = append(used, n)
			continue
		}
		if err != nil {
			return err
		}
		readers, walks, used = append(readers, reader), append(walks, reader.NewSalvage(r.probeDevice)), append(used, n)
		last = max(last, reader.Info().MaxSeq)
	}
	tables, err := r.merge(walks, readers)
	if err != nil {
		return err
	}
	for i, w := range walks {
		for _, l := range w.Lost {
			r.report("%s %s: dropped", storage.TableName(used[i]), describe(l.Damage))
		}
	}
	for _, t := range tables {
		r.state.Tables[t.Number] = t
	}
	r.state.Flushed, r.changed = last, true
	r.report("rebuilt the manifest from %s; range deletions and the order of the tables are lost", plural.Of(len(used), "table"))
	r.markAllLost(last)
	for _, n := range used {
		if err := r.quarantine(storage.TableName(n)); err != nil {
			return err
		}
	}
	return nil
}

// openConfirmed is openTable whose read errors are damage only between two good probes of the device.
func (r *repair) openConfirmed(number uint64) (reader *sstable.Reader, err error) {
	for range 2 {
		if reader, _, err = openTable(r.directory, number); !vfs.IsUnreadable(err) {
			break
		}
		if err := r.probeDevice(); err != nil {
			return nil, err
		}
	}
	return reader, err
}

// probeDevice returns an error unless the device yields some file. Any single one may be damaged here.
func (r *repair) probeDevice() error {
	names, err := r.fs.List(r.path)
	for _, name := range names {
		if err = vfs.ProbeDevice(r.fs, r.name(name)); err == nil {
			break
		}
	}
	return err
}

// rebuiltLevel is the level of the rebuilt tables: the lowest one.
const rebuiltLevel = manifest.Levels - 1

// tableSize is the approximate size of a rebuilt table.
const tableSize = 32 << 20

// merge writes the newest record of each key to new tables, with its value in place of a reference.
func (r *repair) merge(walks []*sstable.Salvage, readers []*sstable.Reader) (tables []manifest.Table, err error) {
	var tree, apart []entry.Iterator
	for i, w := range walks {
		if readers[i].Info().IsValues {
			apart = append(apart, w)
		} else {
			tree = append(tree, w)
		}
	}
	it := &joined{Merge: compaction.NewMerge(tree...), values: compaction.NewMerge(apart...)}
	it.hasValue = it.values.First()
	keep := compaction.NewFilter(nil, false, nil)
	var w *tableWriter
	var last []byte
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if !keep.Keep(it.Key(), it.Seq(), it.Kind()) {
			continue
		}
		if w != nil && w.EstimatedSize() > tableSize && !bytes.Equal(last, it.Key()) {
			if tables, err = w.finish(tables); err != nil {
				break
			}
			w = nil
		}
		if w == nil {
			if w, err = r.newTable(); err != nil {
				break
			}
		}
		last = append(last[:0], it.Key()...)
		kind, value := it.record()
		err = w.Add(it.Key(), it.Seq(), kind, value)
	}
	if err == nil {
		err = cmp.Or(it.Err(), it.values.Err())
	}
	if w != nil {
		if err != nil {
			return nil, errors.Join(err, w.file.Close())
		}
		tables, err = w.finish(tables)
	}
	if err == nil {
		err = errors.Join(it.Close(), it.values.Close(), r.fs.SyncDir(r.path))
	}
	return tables, err
}

// joined iterates forward over the records of the tree, and over those of the value tables beside them. A value to
// which nothing refers was deleted or overwritten.
type joined struct {
	*compaction.Merge
	values   *compaction.Merge
	hasValue bool // values is at a record
}

// record returns the kind and the value of the present record. A reference whose value is lost becomes a deletion.
func (j *joined) record() (entry.Kind, []byte) {
	if j.Kind() != entry.KindRef {
		return j.Kind(), j.Value()
	}
	for ; j.hasValue; j.hasValue = j.values.Next() {
		if c := cmp.Or(bytes.Compare(j.values.Key(), j.Key()), cmp.Compare(j.Seq(), j.values.Seq())); c == 0 {
			return entry.KindSet, j.values.Value()
		} else if c > 0 {
			break
		}
	}
	return entry.KindDelete, nil
}

// tableWriter writes one rebuilt table.
type tableWriter struct {
	*sstable.Writer
	file   vfs.File
	number uint64
}

func (r *repair) newTable() (*tableWriter, error) {
	number := r.newNumber()
	f, err := r.fs.Create(r.name(storage.TableName(number)))
	if err != nil {
		return nil, err
	}
	return &tableWriter{sstable.NewWriter(f, sstable.WriterOptions{}), f, number}, nil
}

// finish finishes the table and appends it to tables.
func (w *tableWriter) finish(tables []manifest.Table) ([]manifest.Table, error) {
	info, err := w.Finish()
	if closed := w.file.Close(); err == nil {
		err = closed
	}
	return append(tables, manifest.Table{
		Number: w.number, Level: rebuiltLevel, Size: info.Size, MinSeq: info.MinSeq, MaxSeq: info.MaxSeq,
		Entries: info.Entries, Deletes: info.Deletes, Smallest: info.Smallest, Largest: info.Largest,
	}), err
}
