package storage

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/internal/entry"
	"kvstore/storage/vfs"
)

// TestFlushPauses checks that a flush pauses only while it is well ahead of the writers of the next
// memtable, and while no caller waits for it.
func TestFlushPauses(t *testing.T) {
	d, err := Open("db", Options{FS: vfs.NewMem(), MemtableSize: 4 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	value := make([]byte, 1000)
	filled := func() float64 { return d.filled(d.state.Load().active) }
	const all = 1000
	flushed := d.state.Load().active
	for i := range all {
		if _, err := d.Set(fmt.Appendf(nil, "a%04d", i), value); err != nil {
			t.Fatal(err)
		}
	}
	headroom := d.flushHeadroom(flushed)
	if err := d.Flush(); err != nil {
		t.Fatal(err)
	}
	for i := 0; filled() < 0.1; i++ {
		if _, err := d.Set(fmt.Appendf(nil, "b%04d", i), value); err != nil {
			t.Fatal(err)
		}
	}
	for records, want := range map[int]float64{0: 0, all * 3 / 10: 0, all / 2: 1, all: 1} {
		if got := headroom(records); got != want {
			t.Errorf("after %d of %d records, when the next memtable is %.0f%% full, the headroom is %v", records, all, 100*filled(), got)
		}
	}
	d.flushWaiters.Add(1)
	if got := headroom(all); got != 0 {
		t.Error("it pauses although a caller waits for it")
	}
	d.flushWaiters.Add(-1)
}

// slowDisk is a file whose writeback takes some time, and may fail.
type slowDisk struct {
	vfs.File
	takes time.Duration
	err   error
}

func (f slowDisk) AwaitWriteback() error {
	time.Sleep(f.takes)
	return f.err
}

// Work that pauses leaves the disk to clients too, and urgent work does not wait for it.
func TestPauseFollowsTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := errors.New("the disk has failed")
		for _, c := range []struct {
			headroom float64
			disk     slowDisk
			want     time.Duration
			err      error
		}{
			{1, slowDisk{}, 3 * time.Millisecond, nil},
			{1, slowDisk{takes: 4 * time.Millisecond}, (4 + 15) * time.Millisecond, nil},
			{0, slowDisk{takes: time.Second, err: failed}, 0, nil},
			{1, slowDisk{err: failed}, 0, failed},
		} {
			p := newPacer(new(DB), func(int) float64 { return c.headroom })
			p.always = true
			time.Sleep(time.Millisecond)
			began := time.Now()
			if err := p.rest(1, c.disk, nil); err != c.err || time.Since(began) != c.want {
				t.Errorf("%+v: rests for %v: %v", c, time.Since(began), err)
			}
		}
	})
}

// slowRecords yields each record of an iterator after some time.
type slowRecords struct {
	entry.Iterator
	takes time.Duration
}

func (it slowRecords) Next() bool {
	time.Sleep(it.takes)
	return it.Iterator.Next()
}

// A few long values are as much work as many short ones.
func TestBuildPausesBetweenLongValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openForPauses(t)
		const records = 10
		for i := range records {
			if _, err := d.Set(fmt.Append(nil, i), make([]byte, 100<<10)); err != nil {
				t.Fatal(err)
			}
		}
		asked := 0
		b := builder{db: d, pacer: newPacer(d, func(int) float64 { asked++; return 0 })}
		s := d.state.Load()
		err := b.run(slowRecords{s.active.table.NewIter(), paceInterval}, d.newRecordFilter(s, 0, false), nil)
		if b.abandon(); err != nil || asked != records-1 {
			t.Errorf("%d chances to pause between %d records: %v", asked, records, err)
		}
	})
}

// The cleaner leaves the disk to clients, unless files pile up or writes may need their space.
func TestCleanerPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openForPauses(t)
		check := func(scene string, left int, want time.Duration) {
			began := time.Now()
			if goesOn := d.cleaner.pause(d, time.Millisecond, left); goesOn != (want > 0) || time.Since(began) != want {
				t.Errorf("%s: pauses for %v, and goes on in steps: %v", scene, time.Since(began), goesOn)
			}
		}
		check("few files", fewFiles, 3*time.Millisecond)
		check("many files", fewFiles+1, 0)
		_ = d.refusePermanently(errors.New("the disk has failed")) // it returns the error of later writes
		check("refused writes", 1, 0)
	})
}

func openForPauses(t *testing.T) *DB {
	d, err := Open("db", Options{FS: vfs.NewMem(), MemtableSize: 16 << 20, Fsync: SyncEverySecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() }) // it fails where a test has made it refuse writes
	return d
}

// The log of a busy second reaches the disk in parts.
func TestLogIsSyncedInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openForPauses(t)
		for i := range 45 {
			if _, err := d.Set(fmt.Append(nil, i), make([]byte, syncBytes/10)); err != nil {
				t.Fatal(err)
			}
			if err := d.Commit(); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if got := d.metrics.syncs.Load(); got != 4 {
			t.Errorf("4.5 parts have had %d syncs", got)
		}
	})
}
