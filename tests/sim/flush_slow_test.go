package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/storage"
	"kvstore/tests/need"
)

// slowLogs gives the flushes of the logs of some machines a time, for an hour.
func slowLogs(each time.Duration, machines ...*machine) {
	for _, m := range machines {
		m.slowLog.Store(&slowness{each, time.Now().Add(time.Hour)})
	}
}

// flushEverySecond is for scenes that lose writes with the power, or need a log that takes no space ahead.
func flushEverySecond(c *Config) { c.Storage.Fsync, c.FlushTime = storage.SyncEverySecond, 0 }

// inDurableScene runs act on a cluster with the default settings, and gives it the leader of the key x.
func inDurableScene(t *testing.T, nodes int, act func(s *scene, leader *machine)) {
	wardScene(t, *fromSeed, ward{nodes, "redis", op.Strict}, storage.SyncAlways, func(s *scene, m *machine) {
		defer slowLogs(0, s.machines...)
		s.listen(m.index).do("mset x 1 {x}2 1 old 1")
		s.runFor(3 * time.Second)
		act(s, s.machines[s.preferenceList("x")[0]])
	})
}

// The flushes of all disks outlast each threshold of package liveness for a silence. Requests are slow, and nothing
// else happens. A new leader is elected too.
func TestSlowFlushesOnlyMakeRequestsSlow(t *testing.T) {
	need.Long(t)
	for _, nodes := range []int{3, 5} {
		for _, flush := range []time.Duration{600 * time.Millisecond, liveness.CloseAfter + 500*time.Millisecond} {
			t.Run(fmt.Sprint(nodes, " nodes, ", flush), func(t *testing.T) {
				inDurableScene(t, nodes, func(s *scene, leader *machine) {
					slowLogs(flush, s.machines...)
					terms := s.termsBegun()
					s.countAtEach(s.machines, 6*flush, 3)
					if now := s.termsBegun(); now != terms {
						t.Errorf("%d terms have begun", now-terms)
					}
					for _, command := range []string{"get x", "dbsize", "scan 0", "keys *", "rpush l 1", "blpop l 1", "rename x y", "flushdb", "flushall"} {
						s.countAtEach(s.machines[:1], 6*flush, 1)
						s.listen(leader.index).send("incr n", func(redcon.RESP) {})
						if reply := s.listen(s.machinesBut(leader)[0].index).do(command); reply.Type == redcon.Error {
							t.Errorf("%s: %s", command, reply.String())
						}
					}
					leader.kill()
					s.countAtEach(s.machinesBut(leader), 30*flush, 1)
					s.countAtEach(s.machinesBut(leader), 6*flush, 2)
				})
			})
		}
	}
}

// The bound of a clock runs out when the disk slows down at once. A write then waits for the next one.
func TestWritesOutlastASlowBoundOfTheClock(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		inDurableScene(t, nodes, func(s *scene, leader *machine) {
			for _, m := range s.machines {
				m.slowSyncs.Store(&slowness{2500 * time.Millisecond, time.Now().Add(12 * time.Second)})
			}
			for at := range time.Duration(20) {
				l := s.listen(leader.index)
				s.loop.after(at*300*time.Millisecond, func() {
					l.post(func(r redcon.RESP) {
						if r.Type == redcon.Error {
							t.Errorf("%d nodes: %s", nodes, r.String())
						}
					}, []string{"SELECT", "252"}, []string{"SET", fmt.Sprint("cart", at), "1"})
				})
			}
			s.runFor(liveness.Limit)
		})
	}
}

// Commands that ask all members do without one whose disk alone stands still. That member returns with its disk.
func TestAHungDiskHoldsUpNoCount(t *testing.T) {
	const hang = 20 * time.Second
	inDurableScene(t, 3, func(s *scene, leader *machine) {
		hung, l := s.machinesBut(leader)[0], s.listen(leader.index)
		hung.slowLog.Store(&slowness{hang, time.Now().Add(hang)})
		l.do("incr x")
		s.runFor(3 * liveness.CloseAfter)
		for _, command := range []string{"dbsize", "keys *", "flushall", "set x 7"} {
			began := time.Now()
			if reply := l.do(command); reply.Type == redcon.Error || time.Since(began) > liveness.CloseAfter {
				t.Errorf("%s replies %s after %v", command, reply.String(), time.Since(began))
			}
		}
		s.runFor(hang)
		if got := s.listen(hung.index).do("get x").String(); got != "7" {
			t.Errorf("afterwards its client reads %q", got)
		}
	})
}

func (s *scene) termsBegun() (terms uint64) {
	for _, m := range s.machines {
		terms += m.up().Terms().Begun.Load()
	}
	return terms
}

// countAtEach has a client of each machine write for some rounds, each within a time. Only the limit of a request
// may end one.
func (s *scene) countAtEach(machines []*machine, within time.Duration, rounds int) {
	for range rounds {
		waiting, began := 0, time.Now()
		for _, m := range machines {
			for _, command := range []string{"incr x", fmt.Sprint("mset {x}a", m.index, " 1 {x}b", m.index, " 1")} {
				waiting++
				s.listen(m.index).send(command, func(reply redcon.RESP) {
					if waiting--; reply.Type == redcon.Error && time.Since(began) < liveness.Limit {
						s.t.Errorf("%s at %s after %v: %s", command, m.name(), time.Since(began), reply.String())
					}
				})
			}
		}
		if !s.await(within, "the writes", func() bool { return waiting == 0 }) {
			return
		}
	}
}

// timeOf returns the median time of a command that is repeated at once. Any one attempt may meet a flush of the background.
func (s *scene) timeOf(m *machine, command string) time.Duration {
	l, times := s.listen(m.index), make([]time.Duration, 9)
	for i := range times {
		began := time.Now()
		if reply := l.do(command); reply.Type == redcon.Error {
			s.t.Errorf("%s at %s: %s", command, m.name(), reply.String())
		}
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// loneWrites stay within one partition.
var loneWrites = []string{"set x 1", "incr x", "mset x 1 {x}2 1", `eval "redis.call('set', KEYS[1], 1) return redis.call('incr', KEYS[2])" 2 x {x}2`}

func TestAWriteWaitsForOneFlush(t *testing.T) {
	const flush = 100 * time.Millisecond
	for _, nodes := range []int{1, 3, 5} {
		inDurableScene(t, nodes, func(s *scene, _ *machine) {
			slowLogs(flush, s.machines...)
			for _, m := range s.machines {
				for _, command := range loneWrites {
					if took := s.timeOf(m, command); took < flush || took > 3*flush/2 {
						t.Errorf("%d nodes: %q takes %v at %s", nodes, command, took, m.name())
					}
					s.runFor(3 * flush)
				}
			}
		})
	}
}

func TestAReadWaitsForNoFlush(t *testing.T) {
	const flush = 100 * time.Millisecond
	for _, nodes := range []int{1, 3, 5} {
		inDurableScene(t, nodes, func(s *scene, leader *machine) {
			slowLogs(flush, s.machines...)
			isWriting := true
			for i := range 4 {
				l, write := s.listen(i%nodes), func(redcon.RESP) {}
				write = func(redcon.RESP) {
					if isWriting {
						l.send(fmt.Sprint("incr n", i), write)
					}
				}
				s.loop.after(time.Duration(i)*flush/4, func() { write(redcon.RESP{}) })
			}
			s.runFor(2 * flush)
			for _, m := range s.machines {
				for _, command := range []string{"get old", "mget x {x}2", "mget x old", "get absent", "ping"} {
					if took := s.timeOf(m, command); took > flush/2 {
						t.Errorf("%d nodes: %q takes %v at %s", nodes, command, took, m.name())
					}
				}
			}
			isWriting = false
		})
	}
}

// Any two flushed copies end a write, so the clients of other nodes do not notice the disk of the leader.
func TestASlowLeaderDelaysNoWrite(t *testing.T) {
	const flush = 200 * time.Millisecond
	inDurableScene(t, 3, func(s *scene, leader *machine) {
		slowLogs(flush, leader)
		for _, command := range loneWrites {
			if took := s.timeOf(s.machinesBut(leader)[0], command); took > flush/4 {
				t.Errorf("%q takes %v", command, took)
			}
		}
	})
}
