package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/gossip/health"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/tests/need"
)

// countingCommands has each kind of write. Each answers how often it has run.
var countingCommands = []string{
	"incr n#", "hincrby h# f 1", "rpush l# v",
	`eval "return redis.call('incr', KEYS[1])" 1 s#`,
	`eval "redis.call('set', KEYS[1], 1) return redis.call('incr', KEYS[2])" 2 a# b#`,
}

// All disks pause at once, as those on one storage system do, for longer than the clocks have reserved. No other
// replica can help, so writes wait. None fails, and those of a client keep their order. A strict run on several
// partitions waits for the whole pause.
func TestWritesWaitForAPauseOfAllDisks(t *testing.T) {
	need.Long(t)
	const pause = hlc.DefaultWindow + 500*time.Millisecond
	for seed := *fromSeed; seed < *fromSeed+2**illSeeds; seed++ {
		for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
			t.Run(fmt.Sprint(seed, "/", mode), func(t *testing.T) {
				wardScene(t, seed, ward{wardSize(seed), "dynamo", mode}, 0, func(s *scene, _ *machine) {
					s.loop.after(warmUp, func() { s.pauseDisks(pause) })
					if slowest, failures := s.writeEverywhere(countingCommands, warmUp+pause+time.Second); slowest > pause+noticed || len(failures) > 0 {
						t.Errorf("the slowest write took %v; errors: %v", slowest, failures)
					}
				})
			})
		}
	}
}

// With everysec the wait is short: clients hear of disks that stand still, and that nothing was written.
func TestWritesAreRefusedWhileAllDisksHang(t *testing.T) {
	wardScene(t, *fromSeed, ward{wardSize(*fromSeed), "dynamo", op.Sloppy}, 0, func(s *scene, m *machine) {
		l := s.listen(m.index)
		l.do("set k before")
		s.pauseDisks(illFor)
		s.runFor(hlc.DefaultWindow)
		for range 2 {
			if reply := l.do("set k after").String(); !strings.HasPrefix(reply, "OVERLOADED") {
				t.Errorf("a write: %s", reply)
			}
		}
		s.runFor(illFor)
		if value := l.do("get k").String(); value != "before" {
			t.Errorf("the value is %q", value)
		}
	})
}

// One disk hangs. The other nodes hear of it before its clock stops, so no SET waits for it. Writes that need its
// leads wait until they can have them. None fails.
func TestWritesBesideAClockThatStops(t *testing.T) {
	for limit, commands := range map[time.Duration][]string{100 * time.Millisecond: {"set k# v"}, 3 * time.Second: countingCommands} {
		wardScene(t, *fromSeed, ward{wardSize(*fromSeed), "dynamo", op.Sloppy}, 0, func(s *scene, m *machine) {
			s.loop.after(warmUp, func() { slowSyncs(time.Hour)(s, m) })
			if slowest, failures := s.writeEverywhere(commands, warmUp+3*hlc.DefaultWindow); slowest > limit || len(failures) > 0 {
				t.Errorf("%s: the slowest write took %v; errors: %v", commands[0], slowest, failures)
			}
		})
	}
}

// pauseDisks holds up the flushes of all machines.
func (s *scene) pauseDisks(length time.Duration) {
	for _, m := range s.machines {
		m.slowSyncs.Store(&slowness{length, time.Now().Add(length)})
	}
}

// writeEverywhere has clients of all machines send pipelines, each of one command with the client's number for #. It
// returns the longest wait, and the first replies that are errors, or numbers that do not count up.
func (s *scene) writeEverywhere(commands []string, length time.Duration) (slowest time.Duration, failures []string) {
	var clients []*listener
	for i := range len(s.machines) * len(commands) {
		clients = append(clients, s.listen(i%len(s.machines)))
	}
	for round, began := int64(1), time.Now(); time.Since(began) < length; round++ {
		for i, l := range clients {
			command, sent := strings.ReplaceAll(commands[i/len(s.machines)], "#", fmt.Sprint(i)), time.Now()
			l.send(command, func(reply redcon.RESP) {
				if slowest = max(slowest, time.Since(sent)); reply.Type == redcon.Error {
					failures = append(failures, command+": "+reply.String())
				} else if reply.Type == redcon.Integer && reply.Int() != round {
					failures = append(failures, fmt.Sprint(command, ": ", reply.Int(), " in round ", round))
				}
			})
		}
		s.runFor(100 * time.Millisecond)
	}
	for _, l := range clients {
		l.do("ping")
	}
	return slowest, failures[:min(len(failures), 5)]
}

// No node has two neighbours that could judge its answers.
func TestSlowDiskInASmallDataCentreLosesItsKeys(t *testing.T) {
	need.Long(t)
	for _, each := range []int{1, 2} {
		t.Run(fmt.Sprint(each, " in each"), func(t *testing.T) {
			wardScene(t, *fromSeed, ward{3 * each, "dynamo", op.Sloppy}, storage.SyncAlways, func(s *scene, m *machine) {
				const flush = 150 * time.Millisecond
				s.nurse(m, illness{causes: []health.Cause{health.Disk}, begin: slowSyncs(flush)}, flush/4)
			}, func(c *Config) { c.Centres, c.PerCentre, c.N = 3, each, 3*each })
		})
	}
}
