package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/storage/jobs"
	"kvstore/tests/need"
)

// awaitWarning waits until a job of the first machine is reported as failing, or no longer is.
func (s *cacheScene) awaitWarning(job string, want bool) {
	s.await(2*jobs.Lapse, "a change of the warning about "+job, func() bool {
		return slices.ContainsFunc(s.machines[0].up().FailingJobs(), func(f jobs.Failure) bool { return f.Job == job }) == want
	})
}

func TestFailingEvictionIsReported(t *testing.T) {
	need.Long(t)
	runCacheScene(t, func(c *Config) { c.Machines, c.Mode, c.Cache.Strict = 3, op.Strict, true }, func(s *cacheScene) {
		s.browse(1)
		s.split(1, time.Hour)
		s.runFor(2 * noticedWithin)
		s.machines[0].up().Cache.SetLimit(evict.Limit{Bytes: cacheBytes / 10, Policy: evict.AllKeysLRU, Strict: true})
		s.awaitWarning("eviction", true)
		s.heal()
		s.awaitWarning("eviction", false)
	})
}

func TestFailingExpiryIsReported(t *testing.T) {
	need.Release(t)
	runCacheScene(t, func(c *Config) { c.Machines, c.Members, c.N, c.Earlier, c.Preferred = 1, 1, 1, nil, nil }, func(s *cacheScene) {
		s.must("set long %s ex 5", strings.Repeat("v", cacheBytes/2))
		s.runFor(time.Second)
		disk := s.machines[0].disk
		disk.SetCapacity(1)
		s.client.send(s.nextPage(), func(redcon.RESP) {}) // the log fails, and the connection ends
		s.awaitWarning("removing expired keys", true)
		disk.SetCapacity(1 << 40)
		s.awaitWarning("removing expired keys", false)
	})
}
