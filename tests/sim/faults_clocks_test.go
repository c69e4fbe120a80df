package sim

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock/hlc"
	"kvstore/tests/need"
)

// inClockScenes runs a scene in both profiles, with frequent rounds of anti-entropy.
func inClockScenes(t *testing.T, name string, members int, act func(s manyKeys)) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		t.Run(fmt.Sprint(name, " ", mode), func(t *testing.T) {
			inSeriesScene(t, func(c *Config) {
				c.Machines, c.Members, c.Period, c.HintBytes = members+1, members, 3*time.Second, 0
				c.Mode, c.Redis, c.StrictOnly = mode, mode == op.Strict, mode == op.Strict
			}, act)
		})
	}
}

// expectServed lets each of the first machines replace what the one before has written.
func (s manyKeys) expectServed(machines int) {
	s.t.Helper()
	for m := range machines {
		if err := s.machines[m].up().Serves(); err != nil {
			s.t.Errorf("machine %d: %v", m, err)
		}
		value := fmt.Sprint(time.Now().UnixNano())
		s.l = s.listen(m)
		s.expect("set k " + value + " -> OK")
		s.l = s.listen((m + 1) % machines)
		s.expect("get k -> "+value, "watch none -> OK", "multi -> OK", "set other 1 -> QUEUED", "exec -> OK")
	}
}

func TestCorrectedClocks(t *testing.T) {
	need.Long(t)
	for _, c := range []struct {
		members   int
		by, apart time.Duration
	}{{1, time.Hour, 0}, {3, 8 * time.Second, 0}, {3, time.Hour, 0}, {3, year, time.Second}, {3, -year, time.Second}} {
		inClockScenes(t, fmt.Sprint(c.members, " by ", c.by), c.members, func(s manyKeys) {
			s.stepClocks(ClockStep{By: c.by, Apart: c.apart, Length: 12 * time.Second})
			s.runFor(3*c.apart + clocksAgreeWithin)
			s.expect("flushall -> OK", "set kept 1 -> OK", "set gone 1 -> OK", "set lives 0 ex 1 -> OK")
			s.expectServed(c.members)
			s.runFor(12 * time.Second)
			s.expectServed(c.members)
			s.expect("del gone -> 1", "set lives 1 ex 600 -> OK", "rpush list a -> 1", "expire list 600 -> 1", "rpush list b -> 2")
			s.expect("set ends 1 ex 2 -> OK", "rpush short a -> 1", "expire short 2 -> 1", "rpush short b -> 2")
			s.runFor(15 * time.Second)
			s.expect("dbsize -> 5")
			for _, m := range s.machines[:c.members] {
				m.kill()
				m.start()
			}
			s.awaitWhole("to start again")
			s.machines[c.members].join()
			s.awaitWhole("to grow")
			s.runFor(10 * time.Second)
			s.expectServed(c.members + 1)
			s.l = s.listen(0)
			s.expect("mget kept gone lives ends -> 1 nil 1 nil", "lrange list 0 -1 -> a b", "llen short -> 0")
		})
	}
}

func TestEmptiedNodeReturnsAfterClocksWereSetBack(t *testing.T) {
	need.Long(t)
	inClockScenes(t, "3", 3, func(s manyKeys) {
		s.stepClocks(ClockStep{By: year, Length: 3 * time.Second})
		s.runFor(10 * time.Second)
		s.expectServed(3)
		s.c.MaxDown, s.c.Members, s.machines = 1, 0, s.machines[:3]
		starts := s.machines[2].starts
		s.await(time.Minute, "equal replicas", func() bool { return s.mayLose(s.machines[2], true) })
		s.replace(Strike{Length: time.Second}, s.machines[2])
		s.await(time.Minute, "a start", func() bool { return s.machines[2].starts > starts })
		s.awaitWhole("to have the emptied node")
		s.expectServed(3)
	})
}

func TestOneWrongClockLeavesNoTrace(t *testing.T) {
	need.Long(t)
	for _, restarts := range []bool{false, true} {
		inClockScenes(t, fmt.Sprint("restarts ", restarts), 3, func(s manyKeys) {
			wrong := s.machines[2]
			s.expect("set lives 1 ex 600 -> OK")
			if wrong.setClock(year); restarts {
				wrong.kill()
				wrong.start()
			}
			s.runFor(10 * time.Second)
			s.listen(2).do("quorum call one one set k wrong")
			s.expectServed(2)
			if wrong.up().Serves() == nil {
				s.t.Error("the node with the wrong clock says that it serves")
			}
			wrong.setClock(0)
			s.runFor(2 * clocksAgreeWithin)
			s.expectServed(3)
			s.expect("get lives -> 1")
			s.machines[3].setClock(year) // it is refused, and starts again
			s.machines[3].join()
			s.runFor(4 * time.Second)
			s.machines[3].setClock(0)
			s.awaitWhole("to grow")
			for _, m := range s.machines[:3] {
				if lead := m.up().ClockLead(); lead > hlc.MaxAhead {
					s.t.Errorf("the timestamps of %s are %v ahead", m.name(), lead)
				}
			}
		})
	}
}

func TestWriteBesideExpireWhileTimestampsLead(t *testing.T) {
	need.Long(t)
	c := sceneConfig(*fromSeed)
	c.Machines, c.Centres, c.PerCentre, c.N = 4, 2, 2, 4
	rows := []mergeRow{
		{key: "a", first: "`HSET k f a`", east: "`EXPIRE k 600`", west: "`HSET k g b`", result: "`HLEN k` `2`, `TTL k` `600`"},
		{key: "b", first: "`SADD k a`", east: "`EXPIRE k 600`", west: "`SADD k b`", result: "`EXPIRE k 9000` `1`, `SCARD k` `2`"},
		{key: "c", first: "`SADD k a`", east: "`EXPIRE k 20`", west: "later `SADD k b`", result: "`SMEMBERS k` `b`"},
	}
	playMergeScene(t, c, rows, func(s *mergeScene) {
		s.level, s.sides, s.apart = "local_quorum", [2]int{0, 1}, 0b0101
		s.stepClocks(ClockStep{By: time.Hour, Length: 3 * time.Second})
		s.runFor(10 * time.Second)
	})
}

// A member that returns after a long time doubts its clock until it hears another one. So it cannot judge a newcomer's.
func TestDoubtedClockRefusesNoNewcomer(t *testing.T) {
	inSeriesScene(t, func(c *Config) { c.Machines, c.Members = 4, 3 }, func(s manyKeys) {
		for _, m := range s.machines[:3] {
			m.kill()
		}
		s.runFor(2 * time.Minute)
		s.machines[0].start()
		s.runFor(100 * time.Millisecond)
		s.machines[3].join()
		s.runFor(2 * time.Second)
		s.machines[1].start()
		s.machines[2].start()
		s.await(time.Minute, "the newcomer to serve", s.machines[3].serves)
	})
}
