//go:build invariants

package sim

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"kvstore/cluster/backup"
	"kvstore/cluster/rpc/wire"
)

// backUp begins a backup of the cluster at c, and returns its outcome.
func (s *journalScene) backUp() <-chan error {
	done := make(chan error, 1)
	go func() {
		done <- s.machines[s.c].up().Backups.Stream(context.Background(), true, func([]*backup.Manifest) io.Writer { return io.Discard })
	}()
	return done
}

func (s *journalScene) awaitBackup(done <-chan error) {
	if s.await(time.Minute, "the backup", func() bool { return len(done) > 0 }) {
		if err := <-done; err != nil {
			s.fail("backup", "%v", err)
		}
	}
}

func isBegin(m *wire.Message) bool {
	return m.Kind == wire.Control && bytes.Contains(m.Body, []byte(`"begin"`))
}

// No strict transaction is half applied, or commits, between the backups of two nodes.
func TestBackupsTearNoTransaction(t *testing.T) {
	limitGC(t)
	for name, schedule := range map[string]func(*journalScene){
		"the backup waits": func(s *journalScene) {
			s.hold(func(_ int, m *wire.Message) bool { return isMethod(m, methodCommit, methodJournal) })
			s.add(s.a, s.x, s.y)
			s.runFor(noticed)
			done := s.backUp()
			if s.runFor(10 * noticed); s.machines[s.c].up().Backups.Last() != nil {
				s.fail("atomic", "a backup has begun beside half a transaction")
			}
			s.deliver()
			s.awaitBackup(done)
		},
		"transactions wait": func(s *journalScene) {
			s.hold(func(to int, m *wire.Message) bool { return to == s.b && isBegin(m) })
			done := s.backUp()
			s.runFor(10 * noticed)
			adds := []*Command{s.add(s.b, s.x, s.x2), s.add(s.a, s.y, s.z)}
			s.runFor(3 * time.Second)
			if isWhole := s.World.c.getsLogs(); adds[0].Done != 0 && !isWhole || adds[1].Done != 0 { // a backup tears no entry of a log
				s.fail("atomic", "between two backups: %v", adds)
			}
			s.deliver()
			s.awaitBackup(done)
			for _, add := range adds {
				if s.finish(add); add.Outcome != Acknowledged {
					s.fail("available", "%v", add)
				}
			}
		},
		"a slow backup begins again": func(s *journalScene) {
			s.hold(func(to int, m *wire.Message) bool { return to == s.b && isBegin(m) })
			done := s.backUp()
			s.runFor(10 * noticed)
			s.finish(s.add(s.a, s.x, s.y))
			committed := time.Now()
			s.deliver()
			if s.awaitBackup(done); s.machines[s.a].up().Backups.Last().Began.Before(committed) {
				s.fail("atomic", "one backup is from before a transaction, and one from after it")
			}
		},
	} {
		t.Run(name, func(t *testing.T) { playJournalScene(t, *fromSeed, 0, schedule).report(t) })
	}
}
