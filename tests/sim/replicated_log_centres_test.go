package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// The third data centre is cut off while the others write. Its lag counts from the first of those writes until it has them.
func TestLagCountsTheEntriesOfLogs(t *testing.T) {
	need.Long(t)
	for _, tail := range []int64{0, 1} {
		inLogScene(t, func(s logScene) {
			cut, other := s.followers[0], s.followers[1]
			lag := func() time.Duration { return s.lowestLags()[cut.centre()] }
			s.runFor(10 * time.Second)
			s.isolate(cut.index)
			s.runFor(3 * time.Second)
			for i := range 10 {
				s.expect(fmt.Sprint("set key", i, " 1 -> OK"))
				s.runFor(time.Second)
			}
			if lag() < 10*time.Second {
				t.Errorf("the lag is %v, ten seconds after a write that is missing", lag())
			}
			s.leader.kill()
			s.leader.start()
			s.runFor(5 * time.Second)
			s.at(other).expect("set later 1 -> OK")
			if s.runFor(5 * time.Second); lag() < 20*time.Second {
				t.Errorf("the lag is %v after a restart of the leader", lag())
			}
			s.heal()
			s.await(time.Minute, "the end of the lag", func() bool { return lag() < 5*time.Second })
			if log := cut.up().Logs.Of(0); log.Status().HasHole {
				t.Error("the lag ends before the hole")
			}
		}, func(c *Config) { c.Centres, c.PerCentre, c.Partitions, c.LogTail = 3, 1, 1, tail })
	}
}

// Short and long entries are under way together. The longest are prepared.
func TestEntriesOfAllSizesCrossOnce(t *testing.T) {
	need.Long(t)
	runLine(t, func(c *Config) {
		c.StrictOnly, c.Mode, c.Partitions, c.Preferred, c.LogPiece = true, op.Strict, 1, []int{0}, 256<<10
	}, func(l *line) {
		l.write(0, op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Strict}, 1)
		crossed, written, replies := 0, 0, 0
		l.across(func(a, b int) { crossed -= l.net.Bytes(a, b) })
		for i := range 24 {
			key, size := fmt.Sprint("mixed", i), []int{100, 300_000, 20_000, 300_000, 100, 1_100_000}[i%6]
			l.keys, written = append(l.keys, key), written+size
			l.listen(0).post(func(redcon.RESP) { replies++ }, []string{"SET", key, strings.Repeat("v", size)})
			l.runFor(5 * time.Millisecond)
		}
		l.runFor(3 * time.Second)
		l.across(func(a, b int) { crossed += l.net.Bytes(a, b) })
		if lacking := l.lacking(0, 1, 2, 3, 4, 5); 10*crossed > 12*written || lacking > 0 || replies != 24 {
			t.Errorf("%d bytes have crossed for %d, %d copies are missing, and %d writes have replies", crossed, written, lacking, replies)
		}
	})
}

// Machine 0 leads. Each write needs a replica in the other data centre, whichever of those is in trouble.
func TestEntriesCrossOnce(t *testing.T) {
	need.Long(t)
	strict := op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Strict}
	for name, c := range map[string]struct {
		beside func(l *line, m int, write func())
		most   float64
	}{
		"no fault": {func(_ *line, _ int, write func()) { write() }, 1.2},
		"a kill":   {(*line).whileDown, 2.3},
		"a pause":  {func(l *line, m int, write func()) { l.net.Pause(m); write(); l.net.Resume(m) }, 3.2},
		"cut links between them": {func(l *line, m int, write func()) {
			l.net.Block(m, (m+2)%6)
			l.net.Block(m, (m+4)%6)
			write()
			l.heal()
		}, 3.2},
	} {
		t.Run(name, func(t *testing.T) {
			runLine(t, func(c *Config) { c.StrictOnly, c.Mode, c.Partitions, c.Preferred = true, op.Strict, 1, []int{0} }, func(l *line) {
				var slowest time.Duration
				l.write(0, strict, 1)
				crossed := l.crossings(func() {
					for _, m := range []int{1, 3, 5} {
						c.beside(l, m, func() {
							for range 20 {
								began := time.Now()
								l.write(0, strict, 1)
								slowest = max(slowest, time.Since(began))
							}
						})
						l.runFor(15 * time.Second)
					}
				})
				t.Logf("%.2f times the values; the slowest write has taken %v", crossed, slowest)
				if lacking := l.lacking(0, 1, 2, 3, 4, 5); crossed > c.most || slowest > time.Second || lacking > 0 {
					t.Errorf("%d copies are missing, or that is too much", lacking)
				}
			})
		})
	}
}
