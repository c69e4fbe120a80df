package sim

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/storage"
	"kvstore/storage/vfs"
)

// logEnd is the part of a machine's newest log that begins with the last copy of a value.
type logEnd struct {
	name    string
	content []byte // of the whole file
	at      int
}

// nextSectors returns the content from the first sector that begins within the value.
func (e logEnd) nextSectors() []byte { return e.content[(e.at/vfs.SectorSize+1)*vfs.SectorSize:] }

// findLogEnd returns the end of the log that has a value.
func (m *machine) findLogEnd(t *testing.T, value string) logEnd {
	files, err := storage.ListFiles(m.disk, directory)
	if err != nil {
		t.Fatal(err)
	}
	for _, number := range slices.Backward(files.Logs) {
		name := filepath.Join(directory, storage.LogName(number))
		content, _ := vfs.ReadFile(m.disk, name)
		if at := bytes.LastIndex(content, []byte(value)); at >= 0 {
			return logEnd{name, content, at}
		}
	}
	t.Fatalf("no log of %s has the value", m.name())
	return logEnd{}
}

// damageLogEnd replaces the log that has a value.
func (m *machine) damageLogEnd(t *testing.T, value string, damage func(logEnd) []byte) {
	end := m.findLogEnd(t, value)
	m.hasRotted = true
	if err := vfs.WriteFile(m.disk, end.name, damage(end)); err != nil {
		t.Fatal(err)
	}
}

func playDurableScene(t *testing.T, schedule func(*journalScene)) {
	limitGC(t)
	c := journalSceneConfig(*fromSeed)
	c.Storage, c.Earlier, c.Partitions, c.StrictOnly = storage.Options{Fsync: storage.SyncAlways, MemtableSize: 512 << 10}, nil, 1, true
	playJournalSceneOf(t, c, schedule).report(t)
}

// expectValue reads a key. An error is right too if mayRefuse is set.
func (s *journalScene) expectValue(m int, key, want string, mayRefuse bool) {
	read := s.command(m, "get", key)
	s.finish(read)
	if _, got := resultOf(read); got != want && !(mayRefuse && strings.HasPrefix(read.Reply, "-")) {
		s.fail("durable", "n%d reads %.40q, want %.40q", m, got, want)
	}
}

// Two machines acknowledge a write while the third is down. Then the end of one of their logs is damaged. That machine
// and the third one return first. They must start, and must not answer with the value from before the write.
func TestDamagedEndOfALogTakesNoWriteBack(t *testing.T) {
	flip := func(e logEnd) []byte { e.content[e.at] ^= 1; return e.content }
	zero := func(e logEnd) []byte { clear(e.nextSectors()); return e.content }
	cut := func(e logEnd) []byte { return e.content[:e.at] }
	for _, c := range []struct {
		name       string
		damage     func(logEnd) []byte
		idle       time.Duration // between the write and the end of the process
		isGraceful bool
	}{
		{"a flipped bit", flip, 0, false},
		{"zeroed sectors", zero, 2100 * time.Millisecond, false},
		{"a cut", cut, 2100 * time.Millisecond, false},
		{"zeroed sectors after a stop", zero, 0, true},
		{"a cut after a stop", cut, 0, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			playDurableScene(t, func(s *journalScene) {
				key, value := "order", strings.Repeat("paid ", 120)
				whole, damaged, behind := s.machines[s.a], s.machines[s.b], s.machines[s.c]
				s.finish(s.command(s.a, "set", key, "open"))
				s.runFor(time.Second)
				behind.kill()
				s.runFor(3 * time.Second)
				write := s.command(s.a, "set", key, value)
				if s.finish(write); write.Outcome != Acknowledged {
					t.Fatal(write)
				}
				s.runFor(c.idle)
				if whole.cutPower(); c.isGraceful {
					damaged.stop(func() {})
					s.await(time.Minute, "the stop", func() bool { return damaged.process == nil })
				} else {
					damaged.cutPower()
				}
				damaged.damageLogEnd(t, value, c.damage)
				s.runFor(2 * time.Second)
				damaged.start()
				behind.start()
				s.runFor(8 * time.Second)
				s.expectValue(s.c, key, value, true)
				s.expectValue(s.b, key, value, true)
				s.heal()
				whole.kill() // the other two have their copies and their votes now
				s.runFor(3 * time.Second)
				s.expectValue(s.b, key, value, false)
			})
		})
	}
}

// The logs of both machines that have a write are damaged. All three start, but serve nothing until an operator accepts
// the loss. In a young cluster, a log that is gone leaves nothing at all.
func TestTwoDamagedLogsWaitForTheOperator(t *testing.T) {
	for name, damage := range map[string]func(logEnd) []byte{
		"a flipped bit": func(e logEnd) []byte { e.content[e.at] ^= 1; return e.content },
		"no content":    func(logEnd) []byte { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			playDurableScene(t, func(s *journalScene) {
				const key, value = "order", "paid in full"
				s.finish(s.command(s.a, "set", key, "open"))
				s.runFor(time.Second)
				s.machines[s.c].kill()
				s.runFor(3 * time.Second)
				s.finish(s.command(s.a, "set", key, value))
				s.runFor(2 * time.Second)
				damaged := []*machine{s.machines[s.a], s.machines[s.b]}
				for _, m := range damaged {
					m.kill()
					m.damageLogEnd(t, value, damage)
				}
				s.machines[s.c].start()
				for _, m := range damaged { // the first one must not forget its loss before it has met the second
					m.start()
					s.runFor(20 * time.Second)
				}
				for _, m := range s.machines {
					s.expectValue(m.index, key, value, true)
				}
				if _, err := s.machines[s.c].up().Repair.Repair(0, 0, true); err != nil {
					t.Fatal(err)
				}
				s.runFor(20 * time.Second)
				s.expectValue(s.a, key, "open", false)
			})
		})
	}
}

// The power of all machines fails during a flush, of which one sector does not reach the disk of a follower. That
// follower has acknowledged none of it. So it keeps its vote, and serves together with one other machine.
func TestUnwrittenSectorCostsNoVote(t *testing.T) {
	for sector := range 3 {
		t.Run(fmt.Sprint(sector), func(t *testing.T) {
			playDurableScene(t, func(s *journalScene) {
				torn, unflushed := s.machines[s.b], strings.Repeat("unflushed ", 300)
				s.finish(s.command(s.a, "set", "order", "paid"))
				s.runFor(time.Second)
				slowLogs(time.Minute, torn)
				for _, write := range [][]string{{"set", "first", unflushed}, {"set", "second", "follows"}} {
					s.finish(s.command(s.a, write...))
					s.runFor(10 * time.Millisecond)
					if err := torn.up().Storage.WriteLog(); err != nil { // as any message of that node does
						t.Fatal(err)
					}
				}
				end := torn.findLogEnd(t, unflushed)
				for _, m := range s.machines {
					m.cutPower()
				}
				clear(end.nextSectors()[sector*vfs.SectorSize:][:vfs.SectorSize])
				if err := vfs.WriteFile(torn.disk, end.name, end.content); err != nil {
					t.Fatal(err)
				}
				slowLogs(0, torn)
				s.runFor(2 * time.Second)
				torn.start()
				s.machines[s.c].start()
				s.runFor(8 * time.Second)
				s.expectValue(s.b, "order", "paid", false)
				s.expectValue(s.b, "second", "follows", false)
			})
		})
	}
}
