package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/tests/need"
)

// A full cache goes on while one of two regions is lost or cut off, in the second case on both sides. Both serve while
// they meet again. No value is back that either side has deleted, overwritten or evicted.
func TestCacheWithoutARegion(t *testing.T) {
	need.Release(t)
	for i := range 2 * *outageSeeds {
		seed := *fromSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runCacheScene(t, func(c *Config) {
				c.Seed, c.Centres, c.PerCentre, c.LocalPrimaries, c.LocalDefaults = seed, 2, 2+int(seed/4%2), true, true
				c.Machines, c.Members, c.N, c.Partitions = 2*c.PerCentre, 2*c.PerCentre, 2*c.PerCentre, 8
				c.Cache.Policy = evict.AllKeysLRU
			}, func(s *cacheScene) { s.loseRegion(seed%2 == 0) })
		})
	}
}

func (s *cacheScene) loseRegion(isKilled bool) {
	const hot, away = 6, 20
	sides := []*listener{s.client, s.listen(1)}
	locker := s.listen(0)
	locker.do("quorum set r quorum w quorum")
	locker.do("quorum strict set lock kept")
	s.want["get lock"] = "kept"
	s.browse(8)
	for i := range 2 * hot {
		s.must("set hot:%d old", i)
	}
	s.runFor(time.Second)
	for _, m := range s.machines {
		m.moveRate = 500
		m.up().SetTransferRate(m.moveRate)
	}
	strike := Strike{Fault: IsolateCentre, Draw: 1, Length: (away + 6) * time.Second}
	if isKilled {
		strike.Fault, sides = KillCentre, sides[:1]
	}
	s.strikeCentre(strike)
	s.runFor(4 * time.Second)
	for side, l := range sides { // each side removes keys that the other one keeps in use
		for i := side; i < 2*hot; i += 2 {
			l.do(fmt.Sprint("del hot:", i))
			s.want[fmt.Sprint("get hot:", i)] = ""
		}
	}
	for step := range 20 * away {
		for side, l := range sides {
			if s.client = l; step%10 == 0 { // in use, and so not evicted
				s.must("hset large%d f%d %s", side, step/10%6, padding)
				s.must("incr count%d", side)
				s.must("sadd small%d old", side)
			}
			s.must("%s", s.nextPage())
			s.must("get hot:%d", step%(2*hot))
		}
		s.runFor(50 * time.Millisecond)
	}
	for _, m := range s.machines {
		if m.up() == nil {
			continue
		}
		if held := m.up().Cache.Stats(); held.Bytes+held.Backlog > 2*cacheBytes {
			s.t.Errorf("after %d pages %s holds %+v", s.pages, m.name(), held)
		}
	}
	s.serveDuringFills(isKilled)
	for _, m := range s.machines {
		s.awaitFilled(m)
	}
	for side := range 2 {
		s.checkKeys(side, "")
	}
}

// serveDuringFills uses all types on both sides, while the fills of the regions that have met stand almost still.
func (s *cacheScene) serveDuringFills(wasKilled bool) {
	s.awaitWhole("to be whole again")
	for _, m := range s.machines { // so that the keys below stay
		m.up().Cache.SetLimit(evict.Limit{Bytes: 2 * cacheBytes, Policy: evict.AllKeysLRU})
	}
	s.runFor(time.Second)
	for side := range 2 {
		s.client = s.listen(side)
		for _, command := range []string{"hlen large#", "incr count#", "sadd small# new", "hset large# g v", "del large# count# small#"} {
			s.must("%s", strings.ReplaceAll(command, "#", fmt.Sprint(side)))
		}
		s.want[fmt.Sprintf("exists large%d count%d small%d", side, side, side)] = "0"
		for i := range int64(12) {
			s.client = s.listen((side + 2*int(i)) % len(s.machines))
			s.must("hset fields%d f%d %s", side, i, padding)
			s.must("mset a%d %d b%d %d", side, i+1, side, i+1)
			s.must("incr n%d", side)
			for _, read := range []string{"hlen fields", "get a", "get n"} {
				if got := s.must("%s%d", read, side); got.Int() != i+1 {
					s.t.Errorf("%s%d: %q, want %d", read, side, got.Raw, i+1)
				}
			}
			s.must("hgetall fields%d", side)
			get := fmt.Sprint("get hot:", i)
			_, isDeleted := s.want[get]
			isKnown := int(i)%2 == side || wasKilled
			if got := s.must("%s", get).String(); isDeleted && isKnown && got != "" {
				s.t.Errorf("%s in %s: %q", get, centre(side), got)
			}
			s.must("randomkey")
			if got := s.must("get lock").String(); got != "kept" {
				s.t.Errorf("the strict key in %s: %q", centre(side), got)
			}
		}
		s.must("scan 0")
		for name, want := range map[string]int{"fields": 1, "[abn]": 3, "count": 0} {
			if got := s.must("keys %s%d", name, side); got.Count != want {
				s.t.Errorf("keys %s%d: %q", name, side, got.Raw)
			}
		}
	}
	filling := int64(0)
	for _, m := range s.machines {
		filling += m.up().Repair.Metrics.Filling.Load()
		m.up().SetTransferRate(1 << 30)
	}
	if filling == 0 {
		s.t.Error("the fills have ended too soon")
	}
}

// A cache that has room keeps the keys whose TTLs one region has renewed while they ended in the other.
func TestCacheWithRoomKeepsRenewedKeys(t *testing.T) {
	need.Long(t)
	for _, policy := range []evict.Policy{evict.VolatileLRU, evict.AllKeysLRU} {
		runCacheScene(t, func(c *Config) {
			c.Centres, c.PerCentre, c.LocalPrimaries, c.LocalDefaults = 2, 2, true, true
			c.Machines, c.Members, c.N, c.Cache.Policy = 4, 4, 4, policy
		}, func(s *cacheScene) {
			value := strings.Repeat("v", cacheBytes*3/10)
			for _, key := range []string{"lasting", "renewed"} {
				s.must("set %s %s ex 8", key, value)
			}
			s.runFor(time.Second)
			s.strikeCentre(Strike{Fault: IsolateCentre, Draw: 1, Length: 15 * time.Second})
			s.runFor(4 * time.Second)
			s.must("persist lasting")
			s.must("expire renewed 9000")
			s.awaitWhole("to be whole again")
			s.runFor(5 * time.Second)
			s.want["exists lasting renewed"] = "2"
			for side := range 2 {
				s.checkKeys(side, "")
			}
		})
	}
}
