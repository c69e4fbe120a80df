//go:build invariants

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/tests/linear"
	"kvstore/tests/need"
)

// TestOnLogs repeats the scenes of transactions on several partitions. varyLog gives their clusters replicated logs.
func TestOnLogs(t *testing.T) {
	need.Long(t)
	t.Run("rules", TestJournalRules)
	t.Run("reads", TestReadsSeeNoHalfTransaction)
	t.Run("reads after a restart", TestReadsSeeNoHalfTransactionAfterARestart)
	t.Run("MGET", TestStrictMGetOutlivesALeader)
	t.Run("own elements", TestEntryThatRemovesItsOwnElements)
	t.Run("backups", TestBackupsTearNoTransaction)
	t.Run("doubling", TestDoubling)
	t.Run("SWAPDB", TestStalledSwapMissesNoKey)
	t.Run("removal", TestRemovalAfterHandOver)
}

// rulesWithoutSceneOnLogs are those of the journal that TestOnLogs leaves out. The order of a log takes the place of the first two.
// The scene of the third needs a leader that no election has deposed.
var rulesWithoutSceneOnLogs = []term.Rule{term.Base, term.CarryJournal, term.ConfirmNo}

// withGrowth lets a cluster without faults double its partitions twice. With an odd seed it gets two more machines instead, and
// its partitions follow them.
func withGrowth(c Config) Config {
	if c.Plan.Length, c.Skew = 2*time.Second, 0; c.Seed%2 == 0 {
		c.Doublings = []time.Duration{100 * time.Millisecond, 700 * time.Millisecond}
	} else {
		c.Redis, c.Machines, c.Members, c.Joins = true, 5, 3, []time.Duration{100 * time.Millisecond, 900 * time.Millisecond}
	}
	return c
}

func TestLogsDoubleWithoutAFailedRequest(t *testing.T) {
	need.Long(t)
	grown := func(s *strictRun) *strictRun {
		if s.newest.Q < 4 {
			s.fail("ring", "%d partitions at the end", s.newest.Q)
		}
		return s
	}
	t.Run("strict", func(t *testing.T) {
		eachLogSeed(t, strictConfig, func(t *testing.T, c Config) *strictRun {
			return grown(simulateStrict(t, withGrowth(c), func(s *strictRun) []*linear.Op {
				for at := 300 * time.Millisecond; at < s.c.Plan.Length; at += 25 * time.Millisecond {
					s.allow(at, 8)
				}
				return s.run()
			}))
		})
	})
	t.Run("order", func(t *testing.T) {
		eachLogSeed(t, orderConfig, func(t *testing.T, c Config) *strictRun {
			return grown(runOrder(t, withGrowth(c), (*orderRun).draw).strictRun)
		})
	})
	t.Run("bank", func(t *testing.T) {
		eachLogSeed(t, bankConfig, func(t *testing.T, c Config) *strictRun { return grown(runBank(t, withGrowth(c)).strictRun) })
	})
}

// The write is in the log of the whole partition, and its node asks about it at that of the upper half.
func TestLogFindsAWriteFromBeforeADoubling(t *testing.T) {
	inLogScene(t, func(s logScene) {
		key := "k"
		for i := 0; tokenOf(key).Slot() < ring.Slots/2; i++ {
			key = fmt.Sprint("k", i)
		}
		sender, other, links := s.followers[0], s.followers[1], &strictRun{World: s.World}
		count := s.at(sender).sendRows("incr " + key + " -> 1")
		s.runFor(manyKeysRoundTrip * 3 / 4)
		s.net.Pause(sender.index)
		links.reject(sender.index, s.leader.index, 0)
		links.reject(sender.index, other.index, 0)
		isDoubled := false
		s.doubleAt(s.leader, func(err error) { isDoubled = err == nil })
		s.await(time.Second, "the doubling", func() bool { return isDoubled })
		links.reconnect(sender.index, s.leader.index)
		links.reconnect(sender.index, other.index)
		s.net.Resume(sender.index)
		s.expectReplies(count)
		if s.expect("get " + key + " -> 1"); sender.up().Coordination.Metrics.RetriesFound.Load() == 0 {
			t.Errorf("the reply %s has needed no inquiry", strings.Join(*count.got, ""))
		}
	})
}
