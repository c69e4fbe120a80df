package sim

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/tests/need"
)

var databaseSeeds = flag.Uint64("databases", 3, "how many seeds the tests of the sloppy database and of the move to redis run")

func always() bool { return true }
func never() bool  { return false }

// eachShape runs a scene for each seed: on three nodes, on five, or in two regions. Half of the seeds flush each write,
// and so meet power failures. act gets the levels that clients choose from.
func eachShape(t *testing.T, change func(*Config), act func(s *scene, low, high op.Level)) {
	limitGC(t)
	for i := range *databaseSeeds {
		seed := *fromSeed + i**stride
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			repeatWith(t, fmt.Sprintf("-seed=%d -databases=1", seed))
			low, high := op.One, op.Quorum
			runScene(t, func(c *Config) {
				c.Seed, c.Machines, c.Earlier, c.Preferred, c.Unrecorded = seed, 3+2*int(seed%3), nil, nil, true
				c.Pipeliners, c.Loops, c.Ordered, c.Timeout = 1, 2, true, 0
				c.Skew, c.Period, c.Delay = time.Duration(seed%4)*50*time.Millisecond, 10*time.Second, 5*time.Second
				if seed%3 == 2 {
					c.Machines, c.Centres, c.PerCentre, c.N, c.Distance = 6, 2, 3, 6, wanRoundTrip
					low, high = op.LocalOne, op.LocalQuorum
				}
				if c.Storage.Fsync = storage.SyncEverySecond; seed/3%2 == 1 {
					c.Storage.Fsync = storage.SyncAlways
				}
				change(c)
			}, func(s *scene) {
				s.awaitSettled()
				act(s, low, high)
			})
		})
	}
}

func withRedis(c *Config) { c.Mode, c.StrictOnly, c.Redis = op.Strict, true, c.Centres == 0 }

// TestBothKindsOfDatabases has carts and tellers in the sloppy database, beside tellers with the same keys in a strict one.
func TestBothKindsOfDatabases(t *testing.T) {
	need.MoreSeeds(t)
	eachShape(t, withRedis, func(s *scene, low, high op.Level) {
		carts := newShop(s, low, high)
		carts.db = key.Sloppy
		strict := newTellers(s, 0, always, low.String(), high.String())
		sloppy := newTellers(s, key.SloppyNumber, never, low.String(), high.String())
		s.runFor(5 * time.Second) // the first elections across two regions take seconds
		carts.strike(3)
		strict.isClosed, sloppy.isClosed = true, true
		carts.closeAndCheck()
		strict.check()
		sloppy.check()
		s.expectSloppyAlone(low, slices.Sorted(maps.Keys(sloppy.accounts)))
	})
}

// expectSloppyAlone cuts a node off. It has to write counters of the sloppy database, so none has become strict.
func (s *scene) expectSloppyAlone(low op.Level, counters []string) {
	if s.failed() {
		return
	}
	alone := manyKeys{s, s.listen(0)}
	s.isolate(0)
	alone.expect("quorum set r "+low.String()+" w "+low.String()+" -> OK", "select 252 -> OK")
	for _, name := range counters {
		isReplica := slices.Contains(s.preferenceList(name), 0) // the database does not change the partition
		if reply := alone.l.do("incr " + name); isReplica && reply.Type != redcon.Integer {
			s.t.Errorf("a lone node answers INCR %s in database 252 with %s", name, reply.String())
		}
	}
	alone.expect("select 0 -> OK")
	if reply := alone.l.do("incr " + counters[0]).String(); !strings.HasPrefix(reply, "NOQUORUM") || !strings.Contains(reply, "252") {
		s.t.Errorf("a lone node answers INCR in database 0 with %s", reply)
	}
	s.heal()
}

// Both regions write the sloppy database at local levels, with and without the line between them.
func TestSloppyDatabaseInTwoRegions(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) {
		c.Machines, c.Centres, c.PerCentre, c.N, c.Distance, c.Earlier, c.Preferred = 6, 2, 3, 6, wanRoundTrip, nil, nil
		c.Pipeliners, c.Loops, c.Unrecorded, c.Timeout = 1, 2, true, 0
		withRedis(c)
	}, func(s *scene) {
		s.awaitSettled()
		sides := []manyKeys{{s, s.listen(0)}, {s, s.listen(1)}}
		write := func(round int) {
			for i, side := range sides {
				side.expect(times(8, 2*round+i, "set colour:# <N> -> OK", "get colour:# -> <N>", "multi -> OK", "incr a:# -> QUEUED", "incr b:# -> QUEUED", "exec -> ")...)
			}
		}
		for _, side := range sides {
			side.expect("select 252 -> OK", "quorum set r local_quorum w local_quorum -> OK")
		}
		write(0)
		s.split(0b010101, time.Hour)
		s.runFor(4 * time.Second)
		write(1)
		s.heal()
		s.converge()
		sides[0].expect("quorum set r all -> OK")
		sides[0].expect(times(8, 0, "get a:# -> 4", "get b:# -> 4")...)
		if siblings := lastOf(sides[0].l.do("vclock get colour:0")).Count; siblings != 2 {
			t.Errorf("the two regions have left %d values", siblings)
		}
	})
}

// A majority with a full cache must keep an expired key of the sloppy database, whose TTL a node behind a cut has renewed.
func TestFullCacheKeepsWhatOthersRenew(t *testing.T) {
	need.Long(t)
	inSeriesScene(t, func(c *Config) {
		c.Machines, c.Members, c.N, c.Delay, c.HintBytes = 3, 3, 3, time.Hour, 0
		c.Cache = evict.Limit{Bytes: cacheBytes, Policy: evict.NoEviction, Strict: true, MinSpare: 1}
		withRedis(c)
	}, func(s manyKeys) {
		alone := manyKeys{s.scene, s.listen(2)}
		s.expect(times(50, 0, "set kept:# "+strings.Repeat("v", cacheBytes/80)+" -> OK")...)
		s.expect("select 252 -> OK", "quorum set w all -> OK", "hset cart apples "+strings.Repeat("1", 700)+" -> 1", "expire cart 8 -> 1")
		s.isolate(2)
		alone.expect("select 252 -> OK", "quorum call one one expire cart 9000 -> 1")
		s.runFor(time.Minute)
		s.heal()
		s.converge()
		s.expect("quorum call all - hlen cart -> 1")
	})
}
