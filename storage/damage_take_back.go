package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"kvstore/storage/manifest"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

// A table in the quarantine may be sound: its device has recovered, or release 0.6.0 took an outage for damage.
// A key and a sequence number name one record for good, so such a table still has what the marks call lost.

// TakenBack counts what TakeBack has found in the quarantine.
type TakenBack struct {
	// Values are long values that are readable again. Records are those of marked ranges.
	Values, Records int
	// Unused is the number of sound tables whose lost records need mayBeOutdated.
	Unused int
}

// TakeBack takes lost data back from those tables of the quarantine that verify. It leaves their files there. Nothing
// else may write meanwhile.
//
// Long values come back exactly, because the tree has kept their references. Other records come back only with
// mayBeOutdated, and their marks stay. A compaction may have dropped a later deletion of such a key.
func (d *DB) TakeBack(mayBeOutdated bool) (taken TakenBack, err error) {
	if len(d.Lost()) == 0 {
		return taken, nil
	}
	if err := d.enter(); err != nil {
		return taken, err
	}
	defer d.background.Done()
	var q quarantined
	defer q.close()
	if err = d.openQuarantine(&q); err == nil {
		taken.Values, err = d.takeBackValues(q.values)
	}
	if !mayBeOutdated {
		taken.Unused = len(q.tree)
	} else if err == nil && len(q.tree) > 0 {
		taken.Records, err = d.takeBackRecords(q)
	}
	if err != nil {
		return taken, fmt.Errorf("take data back from the quarantine: %w", err)
	}
	return taken, nil
}

// quarantined holds the tables of the quarantine that verify: those of the tree whose losses are still marked, and
// all value tables.
type quarantined struct{ tree, values []*table }

func (q *quarantined) close() {
	for _, t := range append(q.tree, q.values...) {
		_ = t.reader.Close() // it was only read
	}
}

// openQuarantine fills q.
func (d *DB) openQuarantine(q *quarantined) error {
	files, err := listFiles(d.fs, d.name(QuarantineName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	for _, n := range files.tables {
		t, err := d.openVerified(filepath.Join(d.name(QuarantineName), tableName(n)))
		switch {
		case vfs.IsUnreadable(err):
			if err := d.probeDevice(); err != nil {
				return err
			}
		case IsCorrupt(err):
		case err != nil:
			return err
		case t.reader.Info().IsValues:
			q.values = append(q.values, t)
		case len(d.state.Load().version.lost.lostBy(t)) > 0:
			q.tree = append(q.tree, t)
		default:
			_ = t.reader.Close() // it was only read
		}
	}
	return nil
}

// openVerified opens a table outside the tree, and reads all of it.
func (d *DB) openVerified(name string) (*table, error) {
	f, size, err := d.files.Open(name)
	if err != nil {
		return nil, err
	}
	m := manifest.Table{Number: d.nextFile.Add(1) - 1} // for the cache
	o := d.readerOptions(m)
	o.Name = name
	r, err := sstable.Open(f, size, o)
	if err != nil {
		f.Close()
		return nil, err
	}
	if err := r.Verify(); err != nil {
		_ = r.Close() // it was only read
		return nil, err
	}
	info := r.Info()
	m.MinSeq, m.MaxSeq, m.Smallest, m.Largest = info.MinSeq, info.MaxSeq, info.Smallest, info.Largest
	return newTable(m, r), nil
}
