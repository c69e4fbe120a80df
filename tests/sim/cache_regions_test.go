package sim

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/keyspace/evict"
)

// A full cache goes on while one of two regions is lost or cut off, in the second case on both sides. Afterwards no
// value is back that either side has deleted, overwritten or evicted.
func TestCacheWithoutARegion(t *testing.T) {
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
		for _, s.client = range sides {
			s.must("%s", s.nextPage())
			s.must("get hot:%d", step%(2*hot))
		}
		s.runFor(50 * time.Millisecond)
	}
	for _, m := range s.machines {
		if m.up() == nil {
			continue
		}
		if held := m.up().Cache().Stats(); held.Bytes+held.Backlog > 2*cacheBytes {
			s.t.Errorf("after %d pages %s holds %+v", s.pages, m.name(), held)
		}
	}
	for _, m := range s.machines {
		s.awaitFilled(m)
	}
	for side := range 2 {
		s.checkKeys(side, "")
	}
}
