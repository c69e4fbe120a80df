package sim

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/tests/need"
)

// Both regions of a full cache write protected keys during a cut, and renew TTLs that end in the other region.
func TestCutRegionsKeepProtectedKeys(t *testing.T) {
	need.Long(t)
	runCacheScene(t, func(c *Config) {
		c.Centres, c.PerCentre, c.LocalPrimaries, c.LocalDefaults, c.Earlier = 2, 2, true, true, nil
		c.Machines, c.Members, c.N, c.Cache.Protected = 4, 4, 4, evict.AllBut(cachedDatabase)
	}, func(s *cacheScene) {
		for side := range 2 {
			s.must("set renewed%d %s ex 8", side, padding)
		}
		s.runFor(time.Second)
		s.strikeCentre(Strike{Fault: IsolateCentre, Draw: 1, Length: 25 * time.Second})
		s.runFor(4 * time.Second)
		sides := []*listener{s.client, s.listen(1)}
		for side, l := range sides {
			s.client = l
			s.keep("", fmt.Sprint("job", side), "kept")
			s.must("persist renewed%d", side)
			s.must("select %d", cachedDatabase)
		}
		for i := range 800 {
			s.client = sides[i%2]
			s.must("%s", s.nextPage())
			s.runFor(20 * time.Millisecond)
		}
		if pages := s.must("dbsize").Int(); pages > 200 {
			t.Errorf("a region keeps %d pages", pages)
		}
		s.awaitFilled(s.machines[0])
		s.want["exists renewed0 renewed1"] = "2"
		for side := range 2 {
			s.checkKeys(side, "")
		}
	})
}

// A node that lacks the setting is cut off, and its cache is full. It evicts no protected key when it returns.
func TestReturningNodeKeepsProtectedKeys(t *testing.T) {
	need.Long(t)
	runCacheScene(t, func(c *Config) {
		c.Earlier, c.Cache.Protected = nil, evict.AllBut(cachedDatabase)
	}, func(s *cacheScene) {
		for i := range 20 {
			s.keep("", fmt.Sprint("job", i), "kept")
		}
		for _, m := range s.machines {
			s.split(1<<uint(m.index), time.Hour)
			s.runFor(12 * time.Second) // it forgets the reports of the others
			m.up().Cache.SetLimit(evict.Limit{Bytes: 100, Policy: evict.AllKeysLRU})
			s.runFor(time.Second)
			s.heal()
			s.awaitWhole("to be whole again")
			s.runFor(2 * time.Second)
			m.up().Cache.SetLimit(s.c.Cache)
		}
		s.checkKeys(0, "")
	})
}
