package sim

import (
	"flag"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var largestLoaded = flag.Int("loaded", 6, "the size of the largest cluster of TestWorkFallsWithTheNodes: 6, 12 or 30")

// work is what the busiest machine has done.
type work struct{ messages, logged int }

// busiestDuring returns the greatest number of messages that a machine sends during a load, and the most bytes that one logs.
func (s manyKeys) busiestDuring(load func()) (most work) {
	before := make([]int, len(s.machines))
	for i, m := range s.machines {
		before[i] = int(m.up().Storage.Metrics().LogBytes)
	}
	s.sent()
	load()
	s.runFor(5 * manyKeysRoundTrip)
	for i, m := range s.machines {
		most.logged = max(most.logged, int(m.up().Storage.Metrics().LogBytes)-before[i])
	}
	most.messages = slices.Max(slices.Collect(maps.Values(s.sent().byMachine)))
	return most
}

// The same 60 clients write the same keys in clusters of each size, with single commands and in pipelines of 16.
func TestWorkFallsWithTheNodes(t *testing.T) {
	need.Long(t)
	for _, profile := range []string{"dynamo", "redis"} {
		var before work
		for _, machines := range slices.DeleteFunc([]int{3, 6, 12, 30}, func(n int) bool { return n > *largestLoaded }) {
			inSeriesScene(t, func(c *Config) {
				c.Machines, c.Members, c.Partitions, c.Storage.MemtableSize = machines, machines, 256, 8<<20
				if c.Redis, c.StrictOnly, c.Ordered = profile == "redis", profile == "redis", false; !c.Redis {
					c.Mode = op.Sloppy
				}
			}, func(s manyKeys) {
				s.expect(times(300, 0, "set warm# 1 -> OK")...)
				clients := s.busyClients(60)
				s.runFor(10 * time.Second)
				write := func(name string, rounds, depth int) work {
					return s.busiestDuring(func() {
						for round := range rounds {
							s.sendAtOnce(clients, func(client int) []string { return times(depth, client, fmt.Sprint("set ", name, round, ":<N>:# 1")) })
						}
					})
				}
				single, pipelined := write("single", 16, 1), write("pipelined", 1, 16)
				t.Logf("%s, %d machines, %d partitions, 960 SETs: single %+v, pipelined %+v", profile, machines, s.newest.Q, single, pipelined)
				isCheaperBefore := profile == "redis" && machines == 6 // one log packs the entries of all clients into few messages
				hasFallen := single.logged < before.logged && (single.messages < before.messages || isCheaperBefore)
				if machines > 3 && !hasFallen {
					t.Errorf("the busiest of fewer machines had %+v", before)
				}
				before = single
			})
		}
	}
}

func heapBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // pools keep the machines of the last scene for one more cycle
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc + stats.StackInuse)
}

// Machines with data take writes while one joins, and after one is killed.
func TestManyMachinesServeThroughAJoinAndAKill(t *testing.T) {
	need.Long(t)
	n := *scaleMachines
	keys := min(8*n, 1000)
	t.Run("redis", func(t *testing.T) {
		serveThroughAJoinAndAKill(t, quorums, func(c *Config) {
			c.Redis, c.StrictOnly, c.Mode, c.Keys = true, true, op.Strict, elements("e", keys, Strictly)
		})
	})
	t.Run("dynamo", func(t *testing.T) {
		serveThroughAJoinAndAKill(t, op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}, func(c *Config) {
			c.Mode, c.Keys = op.Sloppy, elements("e", keys, Sloppily)
			for c.Partitions = 1; c.Partitions*c.N < 8*n; { // eight replicas for each machine
				c.Partitions *= 2
			}
		})
	})
}

// joinBytes bounds what a machine sends during a join, for each member and ring, at any size.
const joinBytes = 1500

func serveThroughAJoinAndAKill(t *testing.T, levels op.Levels, profile func(*Config)) {
	n, heap := *scaleMachines, heapBytes()
	runAtScale(t, 1, profile, func(s *scene) {
		s.limitIntroductions(6) // with strict_only, all machines differ in their prefixes
		s.writeAll()
		t.Logf("%d machines with %d partitions have %d KiB of memory each", n, s.newest.Q, (heapBytes()-heap)/n>>10)
		if n <= 100 { // with more, the wait would be most of the run
			s.awaitCalm()
			s.limitMessages("idle", 35, func() { s.runFor(10 * time.Second) })
		}

		written := 0
		writeWhile := func(holds func() bool) {
			for end := time.Now().Add(time.Minute); holds() && time.Now().Before(end) && !s.failed(); written++ {
				if o := s.do(s.anyUp(uint64(written)).index, levels, "set", s.c.Keys[written%len(s.c.Keys)].Name); o.Outcome != Acknowledged {
					t.Errorf("%v", o)
				}
				s.runFor(20 * time.Millisecond)
			}
		}
		began, first, before := time.Now(), s.newest.Epoch, s.net.BytesByMachine()
		s.sent()
		s.machines[n].join()
		writeWhile(func() bool { return len(s.newest.Members) == n || len(s.newest.Transfers) > 0 })
		join, most := s.sent(), 0
		for i, sum := range s.net.BytesByMachine() {
			most = max(most, sum-before[i])
		}
		t.Logf("a join takes %v, %d rings of %d bytes and %d calls; the busiest machine sends %d KiB: %v",
			time.Since(began), s.newest.Epoch-first, len(s.newest.Encode()), join.calls, most>>10, join.byClass)
		if rings := int(s.newest.Epoch - first); most > n*rings*joinBytes {
			t.Errorf("that is over %d bytes for each member and ring", joinBytes)
		}
		if !s.whole() || len(s.newest.Transfers) > 0 {
			t.Error("the join has not ended")
		}

		leader := s.machineOf(s.newest.Replicas(0)[0])
		leader.kill()
		leader.shouldRun, began = false, time.Now()
		writeWhile(func() bool { return time.Since(began) < 10*time.Second })
		s.writeAll()
	})
}
