package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// tolerated is a clock skew for which no node refuses messages.
const tolerated = 400 * time.Millisecond

// afterFailover lets a leader whose clock is behind run some rows, and kills it. act begins 3 s after the rows.
func afterFailover(t *testing.T, behind time.Duration, rows []string, act func(s manyKeys, others []int)) {
	for _, hasElections := range []bool{false, true} {
		inSeriesScene(t, func(c *Config) { c.Redis, c.StrictOnly = hasElections, hasElections }, func(s manyKeys) {
			s.net.Steady(100 * time.Microsecond)
			list := s.preferenceList("k")
			s.machines[list[0]].setClock(-behind)
			s.runFor(2 * time.Second)
			s.l = s.listen(list[0])
			s.expect("set first 1 -> OK")
			began := time.Now()
			s.expect(rows...)
			s.machines[list[0]].kill()
			s.runFor(time.Second)
			s.l = s.listen(list[1])
			s.expect("set first 2 -> OK")
			s.runFor(3*time.Second - time.Since(began))
			act(s, list[1:])
		})
	}
}

// expectBetween sends commands on a new connection. The last reply has to come in a span of time from now.
func (s manyKeys) expectBetween(m int, row string, least, most time.Duration) {
	lines, want, _ := strings.Cut(row, " -> ")
	l, began, got, took := s.listen(m), time.Now(), "no reply", time.Duration(0)
	for command := range strings.SplitSeq(lines, "; ") {
		l.send(command, func(r redcon.RESP) { got, took = replyText(r), time.Since(began) })
	}
	s.loop.after(most, func() {
		if len(l.waiting) > 0 || got != want || took < least {
			s.t.Errorf("%.80s: %.80s after %v, want it after %v to %v", row, got, took, least, most)
		}
	})
}

// Each way to run a command finds no key after its deadline, and not before the clock of the former leader has passed it.
func TestInheritedKeyHasOneDeadline(t *testing.T) {
	need.Long(t)
	rows := []string{
		"get # -> nil", "pttl # -> -2", "set # new nx -> OK", "append # a; append # b; get # -> ab", "mget # other -> nil nil",
		"multi; set busy 1; append # new; exec -> OK 3", `eval "redis.call('incr', 'busy') return redis.call('pttl', '#')" 0 -> -2`,
	}
	const soon = 150 * time.Millisecond
	for _, behind := range []time.Duration{0, tolerated} {
		afterFailover(t, behind, times(2*len(rows)+1, 0, "set k# old px 4000 -> OK"), func(s manyKeys, others []int) {
			s.runFor(time.Second - behind + 20*time.Millisecond)
			least, most := behind-20*time.Millisecond, behind+soon
			for i := range 2 * len(rows) {
				s.expectBetween(others[i%2], strings.ReplaceAll(rows[i/2], "#", fmt.Sprint("k", i+1)), least, most)
			}
			s.expectBetween(others[0], "getdel k0 -> nil", least, most)
			s.runFor(10 * time.Millisecond)
			s.expectBetween(others[0], "multi; set busy 1; get k0; exec -> OK nil", 0, most)
			for i := range 50 {
				s.expectBetween(others[i%2], "multi; set busy 1; set free 1; exec -> OK OK", 0, 20*time.Millisecond)
				s.runFor(7 * time.Millisecond)
			}
			s.runFor(2 * time.Second)
			s.expect("mget k5 k7 k11 -> new ab new")
		})
	}
}

// A leader that has lost its measurement of the former one waits for longer than a timeout.
func TestLongestDoubtCausesNoError(t *testing.T) {
	need.Long(t)
	afterFailover(t, 0, times(6, 0, "set k# old px 20000 -> OK"), func(s manyKeys, others []int) {
		end := time.Now().Add(17*time.Second + 10*time.Millisecond)
		for _, m := range others {
			s.machines[m].kill()
			if err := s.machines[m].disk.Remove("/data/skew"); err != nil {
				s.t.Fatal(err)
			}
			s.machines[m].start()
		}
		s.runFor(time.Until(end))
		for i := range 6 {
			row := []string{"get k%d -> nil", "set k%d new nx -> OK", "multi; get other; append k%d new; exec -> nil 3"}[i/2]
			s.expectBetween(others[i%2], fmt.Sprintf(row, i), 900*time.Millisecond, 1200*time.Millisecond)
		}
		s.runFor(2 * time.Second)
	})
}

// The former leader stays dead, or returns with a corrected clock. The lock lasts its time, and no second longer.
func TestRestartsKeepTheMargin(t *testing.T) {
	need.Long(t)
	for _, returns := range []bool{false, true} {
		afterFailover(t, tolerated, []string{"set k old px 20000 -> OK"}, func(s manyKeys, others []int) {
			end := time.Now().Add(17 * time.Second)
			for _, m := range others {
				s.machines[m].kill()
			}
			for _, m := range s.machines {
				if m.setClock(0); returns || slices.Contains(others, m.index) {
					m.start()
				}
			}
			s.runFor(time.Until(end) - tolerated/2)
			s.expectBetween(others[0], "set k new nx -> OK", tolerated/2, tolerated/2+50*time.Millisecond)
			s.runFor(2 * time.Second)
		})
	}
}

func TestKeysThatExpireInTurnStarveNoTransaction(t *testing.T) {
	need.Long(t)
	var rows []string
	for i := range 50 {
		rows = append(rows, fmt.Sprintf("set k%d old px %d -> OK", i, 3000+100*i))
	}
	afterFailover(t, tolerated, rows, func(s manyKeys, others []int) {
		s.expectBetween(others[1], `eval "for i = 0, 49 do redis.call('del', 'k' .. i) end return 1" 0 -> 1`, 0, 2*time.Second)
		s.runFor(3 * time.Second)
	})
}
