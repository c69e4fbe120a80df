package job

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/replica/datadir"
	"kvstore/storage/jobs"
	"kvstore/storage/vfs"
)

func TestNoWrongClockHidesTheAgeOfABackup(t *testing.T) {
	const month = 30 * 24 * time.Hour
	dir, start := datadir.Dir{FS: vfs.NewMem(), Path: "/"}, time.Unix(1e9, 0).UTC()
	now := start
	open := func() *backupAge { return newBackupAge(dir, func() time.Time { return now }, zerolog.Nop()) }
	expect := func(when string, lastGood, expected time.Time) {
		t.Helper()
		if good, since := open().times(); !good.Equal(lastGood) || !since.Equal(expected) {
			t.Errorf("%s: the last good one is of %v, and one is expected since %v", when, good, since)
		}
	}
	expect("at first", time.Time{}, time.Time{})
	for range 2 {
		open().expect()
		now = now.Add(time.Hour)
	}
	expect("after two failures", time.Time{}, start)

	open().succeeded(now.Add(month))
	noted := now
	now = now.Add(time.Hour)
	expect("another clock was ahead", noted, start)

	now = now.Add(month)
	open().succeeded(now)
	now = now.Add(-month)
	noted = now
	expect("its own clock was ahead", noted, start)
	now = now.Add(time.Hour)
	expect("later", noted, start)
}

func TestTheSecondFailedBackupIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := datadir.Dir{FS: vfs.NewMem(), Path: "/data"}
		b := &Runner{o: Options{Dir: dir, Work: new(work.Group)}, age: newBackupAge(dir, time.Now, zerolog.Nop())}
		for want := range 2 {
			err := b.Start("relative")
			if time.Sleep(jobs.Patience); len(b.o.Work.Jobs.Failing()) != want {
				t.Errorf("after %d times %v, these jobs fail: %v", want+1, err, b.o.Work.Jobs.Failing())
			}
		}
		if b.noteResult(nil); len(b.o.Work.Jobs.Failing()) > 0 {
			t.Error("a good backup does not end the warning")
		}
	})
}
