package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/server/command"
)

func TestSeriesNamesTheCommandThatDoesNotFit(t *testing.T) {
	inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
		s.l.do("setrange large 400000 x")
		for range 8 {
			s.l.do("rpush list" + strings.Repeat(" "+strings.Repeat("x", 100), 500))
		}
		var runs atomic.Int64
		for _, m := range s.machines {
			m.up().Requests.SetPrograms(countedPrograms{&command.Programs{Env: m.process.frontend.env}, &runs})
		}
		for _, long := range []string{"get large -> \x00", "lrange list 0 -1 -> xxx", `eval "return #redis.call('lrange', 'list', 0, -1)" 0 -> 4000`} {
			for _, at := range []int{0, 20, 63} {
				s.expect(times(200, 0, "set n 1 -> OK")...) // the connection may have many commands under way again
				runs.Store(0)
				if s.expect(slices.Insert(times(63, 0, "getset n # -> "), at, long)...); runs.Load() > 8 {
					t.Errorf("%.20s as command %d: %d runs", long, at, runs.Load())
				}
			}
		}
	})
}

func TestPipelineWithoutAQuorumWaitsOnce(t *testing.T) {
	for _, ordered := range []bool{true, false} {
		t.Run(fmt.Sprint("ordered ", ordered), func(t *testing.T) {
			inSeriesScene(t, func(c *Config) { c.Ordered, c.Registers = ordered, true }, func(s manyKeys) {
				s.l.do("set k 1")
				s.machines[1].kill()
				s.machines[2].cutPower()
				s.runFor(time.Second)
				s.machines[2].start()
				s.runFor(20 * time.Second)
				rows := []string{"get k -> ", "incr k -> NOQUORUM", "mget k l -> NOQUORUM", publishing + "k -> NOQUORUM"}
				longest := 0
				for _, row := range rows {
					longest = max(longest, s.expect(row))
				}
				// A read that awaits an answer at its timeout gets a tenth more, at times repeatedly. A second wait would double it.
				s.atMost("the pipeline", s.expect(times(6, 0, rows...)...), longest+3*longest/4)
				if s.expect(rows[0]) == 0 {
					t.Error("a later command has not waited for the replicas")
				}
			})
		})
	}
}

// No node retries a write at the level all, so the series ends with an unknown outcome although it has run.
func TestSeriesThatHasTimedOutDoesNotRunAgain(t *testing.T) {
	inSeriesScene(t, withRegisters, func(s manyKeys) {
		list := s.preferenceList("a")
		s.l = s.listen(list[0])
		s.expect("mset a 0 b 0 -> OK", "quorum set w all -> OK")
		s.net.Pause(list[2])
		s.loop.after(1500*time.Millisecond, func() { s.net.Resume(list[2]) })
		s.expect("incr a -> TIMEOUT", "incr b -> TIMEOUT")
		s.runFor(10 * time.Second)
		s.l = s.listen(list[0])
		s.expect("mget a b -> 1 1")
	})
}
