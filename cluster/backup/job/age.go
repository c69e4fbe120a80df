package job

import (
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/replica/datadir"
)

// backupAge remembers across restarts since when a node has been without a good backup.
//
// A time in the future would hide that backups fail. So each time is at most the present of this node's clock.
type backupAge struct {
	dir datadir.Dir
	now func() time.Time
	log zerolog.Logger

	mu       sync.Mutex
	lastGood time.Time // guarded by mu; zero before the first
	expected time.Time // guarded by mu; when a first backup was attempted or scheduled, or zero
}

func newBackupAge(dir datadir.Dir, now func() time.Time, log zerolog.Logger) *backupAge {
	return &backupAge{dir: dir, now: now, log: log, lastGood: dir.BackedUp(), expected: dir.BackupExpected()}
}

// succeeded notes a good backup that has the writes up to a time.
func (a *backupAge) succeeded(at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.limit(); at.After(a.lastGood) {
		a.set(&a.lastGood, at, a.dir.SaveBackedUp)
	}
}

// expect notes that somebody wants backups of this node.
func (a *backupAge) expect() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lastGood.IsZero() && a.expected.IsZero() {
		a.set(&a.expected, a.now(), a.dir.SaveBackupExpected)
	}
}

// times returns both times.
func (a *backupAge) times() (lastGood, expected time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.limit()
	return a.lastGood, a.expected
}

// limit takes back the times that a wrong clock has given. The caller holds mu.
func (a *backupAge) limit() {
	if a.lastGood.After(a.now()) {
		a.set(&a.lastGood, a.now(), a.dir.SaveBackedUp)
	}
	if a.expected.After(a.now()) {
		a.set(&a.expected, a.now(), a.dir.SaveBackupExpected)
	}
}

func (a *backupAge) set(field *time.Time, at time.Time, save func(time.Time) error) {
	if *field = at; at.After(a.now()) {
		*field = a.now()
	}
	if err := save(*field); err != nil {
		a.log.Warn().Err(err).Msg("cannot store the time of the backup")
	}
}

// BackedUp returns the time up to which the last good backup has the writes. It is zero if none is known.
func (b *Runner) BackedUp() time.Time {
	lastGood, _ := b.age.times()
	return lastGood
}

// Expect says that backups are scheduled. An attempt of one says the same.
func (b *Runner) Expect() { b.age.expect() }

// AwaitedSince returns since when the node has waited for its first good backup. It is zero if there was one, or if
// none is expected.
func (b *Runner) AwaitedSince() time.Time {
	if lastGood, expected := b.age.times(); lastGood.IsZero() {
		return expected
	}
	return time.Time{}
}
