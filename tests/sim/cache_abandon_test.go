package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// replicasOfJob fills the cache, and returns the replicas of the key "job". The client moves to the last one.
func (s *cacheScene) replicasOfJob() (first, second, third *machine) {
	order := s.preferenceList("job")
	s.client = s.listen(order[2])
	s.browse(10)
	return s.machines[order[0]], s.machines[order[1]], s.machines[order[2]]
}

// A member is not abandoned while the others may lack an acknowledged write.
func TestCacheAwaitsTheLastCopy(t *testing.T) {
	need.Release(t)
	t.Run("another replica has lost the write", func(t *testing.T) { // with fsync=always a power failure loses none
		runCacheScene(t, flushEverySecond, func(s *cacheScene) {
			first, second, third := s.replicasOfJob()
			s.isolate(third.index)
			without := second.diskImage()
			s.request(first.index, op.Levels{Mode: op.Strict}, "set", "job", "set", "job", "kept")
			first.kill()
			second.cutPower()
			second.insertDisk(without)
			second.start()
			s.awaitsJob(first, third)
		})
	})
	t.Run("writes need one node", func(t *testing.T) {
		runCacheScene(t, func(c *Config) { c.Cache.Policy = evict.VolatileLRU }, func(s *cacheScene) {
			for _, m := range s.machines {
				m.up().Requests.SetReplication(ones)
			}
			first, _, third := s.replicasOfJob()
			s.isolate(first.index)
			s.request(first.index, op.Levels{}, "set", "job", "set", "job", "kept")
			first.kill()
			s.awaitsJob(first, third)
		})
	})
	t.Run("a fallback is absent too", func(t *testing.T) {
		runCacheScene(t, func(c *Config) { c.Machines, c.Cache.Policy = 4, evict.VolatileLRU }, func(s *cacheScene) {
			first, second, third := s.replicasOfJob()
			s.split(1<<uint(second.index)|1<<uint(third.index), time.Hour)
			s.runFor(6 * time.Second)
			s.request(first.index, quorums, "set", "job", "set", "job", "kept")
			s.browse(12)
			first.kill()
			s.awaitsJob(first, third)
		})
	})
}

// awaitsJob ends network partitions, and uses the cache for a while. The key has to be there once the killed
// machine is back.
func (s *cacheScene) awaitsJob(killed, reader *machine) {
	for a := range s.machines {
		for b := range s.machines {
			s.net.Unblock(a, b)
		}
	}
	s.runFor(6 * time.Second)
	s.browse(12)
	killed.start()
	s.awaitFilled(killed)
	s.want["get job"] = "kept"
	s.checkKeys(reader.index, "")
}

// The evicted keys of a node that waits for its fill do not count, and no command finds them.
func TestCacheDuringASlowFill(t *testing.T) {
	need.Long(t)
	runCacheScene(t, func(*Config) {}, func(s *cacheScene) {
		m, _, _ := s.replicasOfJob()
		before := s.must("dbsize").Int()
		s.isolate(m.index)
		s.browse(10)
		m.up().SetTransferRate(1000)
		s.heal()
		s.browse(4)
		keys, filling := s.must("dbsize").Int(), m.up().Repair.Metrics.Filling.Load()
		if keys < before*8/10 || keys > before*12/10 || filling == 0 {
			t.Errorf("%d keys of %d, while %d partitions are being filled", keys, before, filling)
		}
		for _, each := range s.machines { // without a limit the node is not avoided, and runs writes
			each.up().Cache.SetLimit(evict.Limit{})
		}
		s.runFor(2 * time.Second)
		s.useEvicted(m, 200)
		m.up().SetTransferRate(1 << 20)
		s.awaitFilled(m)
		s.checkKeys(m.index, "")
	})
}

// useEvicted runs commands that depend on the value at a machine, on the evicted ones of the first pages.
func (s *cacheScene) useEvicted(m *machine, pages int) {
	s.mu.Lock()
	evicted := slices.Clone(s.evicted)
	s.mu.Unlock()
	l, commands := s.listen(m.index), []string{"getex %s persist", "set %s v xx get", "quorum strict getex %s persist",
		`eval "return redis.call('getex', KEYS[1], 'persist')" 1 %s`}
	for i := pages; i > 0 && !s.t.Failed(); i-- {
		key := fmt.Sprint("page:", i)
		if !slices.ContainsFunc(evicted, func(e Eviction) bool { return e.Key == key }) {
			continue
		}
		command := fmt.Sprintf(commands[i%len(commands)], key)
		if got := l.do(command).String(); got != "" {
			s.t.Errorf("%s: %q", command, brief(got))
		}
	}
}
