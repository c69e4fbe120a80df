package sim

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/backup"
)

// A key moves all the time, so a list or count of two moments has it twice, or not at all.
func TestLogListsOneMomentAndPausesNobody(t *testing.T) {
	inLogScene(t, func(s logScene) {
		s.expect(times(200, 0, "set key# 1 -> OK")...)
		writer, renames, slowest := s.listen(s.leader.index), 0, time.Duration(0)
		var rename func()
		rename = func() {
			began := time.Now()
			writer.send(fmt.Sprint("rename key", renames, " key", renames+200), func(redcon.RESP) {
				if slowest, renames = max(slowest, time.Since(began)), renames+1; renames < 40 {
					rename()
				}
			})
		}
		rename()
		answers := 0
		for range 20 {
			for _, m := range s.machines {
				for _, command := range []string{"dbsize", "keys *"} {
					s.listen(m.index).send(command, func(r redcon.RESP) {
						if answers++; string(r.Raw[1:4]) != "201" {
							t.Errorf("%s at %s: %.40q", command, m.name(), r.Raw)
						}
					})
				}
			}
			s.runFor(manyKeysRoundTrip * 7 / 5)
		}
		s.await(time.Minute, "all replies", func() bool { return answers == 120 && renames == 40 })
		if slowest >= 2*manyKeysRoundTrip {
			t.Errorf("a write has waited for %v", slowest)
		}
	})
}

func TestLogListsNothingFromACopyWithAHole(t *testing.T) {
	inLogScene(t, func(s logScene) {
		behind := s.followers[0]
		s.expect(times(500, 0, "set key# "+strings.Repeat("x", 100)+" -> OK")...)
		behind.kill()
		s.expect(times(490, 0, "del key# -> 1")...)
		behind.start()
		s.await(time.Minute, "the jump", func() bool { return behind.up() != nil && behind.up().Logs.Of(0).Status().HasHole })
		if err := behind.up().Backups.Start("/backup"); err == nil {
			t.Error("a copy with a hole is backed up")
		}
		s.at(behind).expect("dbsize -> 11", "keys key499 -> key499", "keys key1 -> ")
		s.awaitLogs()
	}, func(c *Config) { c.LogTail = 1 })
}

// A checkpoint has no entries, and after a restart no replica knows which of them are committed.
func TestBackupAppliesTheLogFirst(t *testing.T) {
	inLogScene(t, func(s logScene) {
		for _, m := range s.machines {
			m.kill()
		}
		for _, m := range s.machines {
			m.start()
		}
		s.runFor(time.Second)
		s.runBeside("the backup", func() error {
			return s.machines[0].up().Backups.Stream(context.Background(), true, func([]*backup.Manifest) io.Writer { return io.Discard })
		})
		if !slices.ContainsFunc(s.machines, func(m *machine) bool { return m.up().Logs.Of(0).Status().IsServing }) {
			t.Error("the backup has done without a leader, so nobody knew what is committed")
		}
	})
}
