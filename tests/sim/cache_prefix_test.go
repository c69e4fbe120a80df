package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// restartWith starts a machine again with other strict prefixes.
func (s *cacheScene) restartWith(m int, prefixes ...string) {
	s.machines[m].kill()
	s.c.StrictPrefixes = prefixes
	s.machines[m].start()
	s.await(time.Minute, "the start", func() bool { return s.machines[m].up() != nil })
}

// Keys from before their prefix stay, and do not keep the cache from evicting others.
func TestPrefixSparesEarlierKeys(t *testing.T) {
	need.Long(t)
	runCacheScene(t, func(*Config) {}, func(s *cacheScene) {
		for i := range 200 {
			s.keep("", fmt.Sprint("job:", i), "v")
		}
		for m := range s.machines {
			s.restartWith(m, "job:")
			s.awaitWhole("to be whole again")
		}
		s.client = s.listen(0)
		s.browse(12)
		s.checkKeys(0, "")
	})
}

// Keys that transactions write beside a lock are evicted, unless a client has made them strict before or since.
func TestLockProtectsNoOtherKey(t *testing.T) {
	need.Long(t)
	runCacheScene(t, func(c *Config) { c.Machines, c.StrictPrefixes = 4, []string{"lock:"} }, func(s *cacheScene) {
		multi := func(commands ...string) {
			s.must("multi")
			for _, command := range commands {
				s.must("%s", command)
			}
			s.must("exec")
		}
		for i := range 4 {
			s.keep("quorum strict", fmt.Sprint("before", i), "v")
			s.must("mset before%d v since%[1]d v lock:%[1]d v declared%[1]d v twice%[1]d v", i)
			s.keep("quorum strict", fmt.Sprint("since", i), "v")
			s.must("quorum strict mset asked%d v lock:%[1]d v", i)
			s.must("set twice%d w", i)
			s.must(`eval "redis.call('set', 'lock:%d', 'v') redis.call('set', KEYS[1], 1)" 1 undeclared%[1]d`, i)
			multi(fmt.Sprintf("hset hash%d f v", i), fmt.Sprintf("set before%d v", i))
			s.want[fmt.Sprintf("exists asked%d lock:%[1]d", i)] = "2"
			s.want[fmt.Sprintf("exists declared%d twice%[1]d undeclared%[1]d hash%[1]d", i)] = "0"
		}
		s.restartWith(1, "lock:") // new leaders carry the records
		s.awaitWhole("to be whole again")
		for i := 0; i < 400 && !t.Failed(); i++ {
			multi(s.nextPage(), "set lock:0 v")
			s.runFor(20 * time.Millisecond)
		}
		s.checkKeys(0, "")
	})
}

// A prefix holds on all nodes for as long as one member has it.
func TestPrefixHoldsForTheCluster(t *testing.T) {
	need.Long(t)
	runCacheScene(t, func(*Config) {}, func(s *cacheScene) {
		expect := func(when string, m int, strict bool) {
			if got := s.machines[m].up().Requests.LevelsFor(0, []byte("lock:a"), op.Levels{}).Mode == op.Strict; got != strict {
				t.Errorf("%s, the prefix holds at n%d: %v", when, m, got)
			}
		}
		s.restartWith(2, "lock:")
		s.awaitWhole("to be whole again")
		s.keep("", "lock:a", "mine")
		s.browse(12)
		s.checkKeys(0, "")

		s.machines[2].kill()
		s.isolate(0)
		s.restartWith(0)
		s.runFor(3 * time.Second)
		if r := s.listen(0).do("quorum call one one set lock:b mine nx"); !strings.HasPrefix(r.String(), "NOQUORUM") {
			t.Errorf("a node that has restarted alone gives a lock: %s", r.String())
		}
		s.restartWith(2, "lock:")
		s.heal()
		s.restartWith(1, "lock:")
		s.restartWith(2)
		s.awaitWhole("to be whole again")
		s.runFor(time.Second)
		expect("while another node has it", 2, true)

		s.restartWith(1)
		s.awaitWhole("to be whole again")
		s.runFor(time.Second)
		for m := range s.machines {
			expect("after the last node has dropped it", m, false)
		}
	})
}

// With Limit.Strict a cache in strict mode keeps only the keys of its prefixes, also while a node is down.
func TestStrictClusterEvicts(t *testing.T) {
	need.Long(t)
	strict := func(c *Config) { c.Mode, c.Cache.Strict, c.StrictPrefixes = op.Strict, true, []string{"lock:"} }
	runCacheScene(t, strict, func(s *cacheScene) {
		s.keep("", "lock:a", "mine")
		s.must("set old v")
		s.browse(12)
		s.machines[2].kill()
		s.browse(30)
		s.machines[2].start()
		s.awaitWhole("to be whole again")
		s.want["exists old"] = "0"
		s.checkKeys(2, "")
	})
}
