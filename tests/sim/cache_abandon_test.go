package sim

import (
	"bytes"
	"testing"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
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
	t.Run("another replica has lost the write", func(t *testing.T) {
		runCacheScene(t, func(*Config) {}, func(s *cacheScene) {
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
				m.up().SetReplication(ones)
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

// A leader wakes up, and runs a command before it notices that it was abandoned. The key was deleted
// meanwhile, and its tombstone is gone.
func TestAbandonedLeaderRestoresNothing(t *testing.T) {
	runCacheScene(t, func(*Config) {}, func(s *cacheScene) {
		leader, _, third := s.replicasOfJob()
		s.must("quorum strict set job done")
		s.net.Pause(leader.index)
		s.runFor(3 * time.Second)
		s.must("del job")
		s.browse(15)
		leader.up().Submit(&op.Request{
			Op: s.ops["append"], Proto: 2, Key: []byte("job"), Args: bytes.Fields([]byte("append job twice")), Owner: &sceneRequest{s: s.scene},
		})
		leader.up().EndTurn()
		s.runFor(time.Millisecond)
		s.net.Resume(leader.index)
		s.awaitFilled(leader)
		if got := s.listen(third.index).do("quorum strict get job").String(); got != "" && got != "twice" {
			t.Errorf("the deleted key holds %q", got)
		}
	})
}
