package moving

import (
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

func TestVerdictNamesSettingsThatDiffer(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	cache := []string{"--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lfu", "--notify-keyspace-events", "Ex"}
	const policy, events = "CONFIG SET maxmemory-policy allkeys-lru", "CONFIG SET notify-keyspace-events 'xE'"
	play(t, scenes{"until they agree": func(s *scene) {
		s.start("--check").expect(s, 1, policy, "--accept 'eviction'")
		s.start("--scan").expect(s, 1, policy, "--accept 'eviction'")
		s.follow()
		s.finish().expect(s, 1, "not safe to switch", policy, "--accept 'eviction'")
		s.finish("--accept=eviction").expect(s, 0, policy, "safe to switch")
		if got := s.target.do("CONFIG", "GET", "notify-keyspace-events").Item(1).Text; string(got) != "xE" {
			s.Errorf("kvstore publishes the events %q", got)
		}
		s.target.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1gb")
		scan := s.start("--scan")
		if scan.expect(s, 0); strings.Contains(scan.output(), policy) || strings.Contains(scan.output(), events) {
			s.Error("the settings agree")
		}
		s.source = startRedis(s, s.program, "")
		s.export().expect(s, 1, policy, events, "--accept 'eviction,events'")
		s.export("--accept=eviction,events").expect(s, 0, policy, events, "safe to switch")
	}, "into the scope node, which forgets events": func(s *scene) {
		s.start("--check", "--accept=eviction", "--to", process.Single(s.T, "server.scope=node").Client).expect(s, 1, events, "--accept 'events'")
	}, "into a small cache": func(s *scene) {
		s.source.do("SET", "large", strings.Repeat("v", 2<<20))
		s.target.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1mb")
		s.start("--check").expect(s, 0, "would evict about 1.")
	}, "without CONFIG": func(s *scene) {
		s.source = startRedis(s, s.program, "", append(cache, managed...)...)
		dial(s, s.source.address).do("SUBSCRIBE", "__keyevent@0__:expired")
		s.follow()
		s.finish().expect(s, 1, policy, "may listen to its keyspace events", "--accept 'eviction,events'")
	}}, nil, cache...)
}

// The servers here pass for Redis, and dump one key with the value of another.
func TestVerdictDoesNotRestOnDump(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	const refusal = `another value in the copy for 1 of 2 sampled keys: "zip"`
	lie := func(s *scene, c conn, address string) string {
		c.do("MSET", "zip", "09603", "number", "9603")
		return relay(s.T, address, map[string]string{"DUMP zip": "DUMP number", "DUMP-VALKEY zip": "DUMP number"})
	}
	follow := func(s *scene) {
		s.follow("--from", lie(s, s.source.conn, s.source.address))
		s.finish().expect(s, 1, "not safe to switch", refusal)
		s.source.do("SET", "the pause", "has ended")
	}
	play(t, scenes{"as a replica": follow, "by tracking": func(s *scene) {
		s.source = startRedis(s, s.program, "", managed...)
		follow(s)
	}, "scan": func(s *scene) {
		s.start("--from", lie(s, s.source.conn, s.source.address), "--scan").expect(s, 1, refusal)
	}, "the way back": func(s *scene) {
		s.export("--from", lie(s, s.target, s.node.Client)).expect(s, 1, refusal)
	}}, nil)
}

func TestOtherClientsOfTheTarget(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	const keys = 5000 // so that the sample has few of them
	both := func(fn func(s *scene)) scenes {
		begin := func(s *scene) {
			if _, err := s.source.All(sets(0, keys)); err != nil {
				s.Fatal(err)
			}
			s.source.do("MSET", "changed", 1, "deleted", 1)
			s.follow()
			fn(s)
			s.expectInt(keys+2, "DBSIZE")
		}
		return scenes{"as a replica": begin, "by tracking": func(s *scene) {
			s.source = startRedis(s, s.program, "", managed...)
			begin(s)
		}}
	}
	t.Run("writes", func(t *testing.T) {
		play(t, both(func(s *scene) {
			s.target.do("INCR", "changed")
			s.target.do("MOVE", "deleted", 7)
			s.finish().expect(s, 0, "another client has written to kvstore", `"changed"`, `"deleted"`, "safe to switch")
			s.expectInt(1, "INCRBY", "changed", 0)
			s.expectInt(1, "COPY", "deleted", "deleted", "DB", 7)
		}), nil)
	})
	t.Run("a flush", func(t *testing.T) {
		play(t, both(func(s *scene) {
			s.target.do("FLUSHALL")
			s.finish().expect(s, 0, "safe to switch")
		}), nil)
	})
	t.Run("a cache may lack keys", func(t *testing.T) {
		play(t, scenes{"also if it has just become one": func(s *scene) {
			s.source.do("SET", "evicted", 1)
			s.follow()
			s.target.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1gb")
			s.target.do("DEL", "evicted")
			s.finish("--accept=eviction").expect(s, 0, "kvstore evicts keys")
			s.expectInt(0, "DBSIZE")
		}}, nil)
	})
}

// The move lists the users of the source after its last comparison, just before the verdict.
func TestLastCheckOfAMoveSeesAWriteToTheTarget(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	writeLate := func(s *scene) {
		var mu sync.Mutex
		var follows atomic.Bool
		writer := dial(s, s.node.Client)
		s.source.do("SET", "k", 0)
		s.follow("--from", relayBy(s.T, s.source.address, func(args [][]byte) [][]byte {
			mu.Lock()
			defer mu.Unlock()
			if string(args[0]) == "ACL" && follows.Load() {
				_, _ = writer.Do("INCR", "other") // it fails at the end of the test
			}
			return args
		}))
		follows.Store(true)
		s.finish().expect(s, 1, "not safe to switch", `"other"`)
	}
	play(t, scenes{"as a replica": writeLate, "by tracking": func(s *scene) {
		s.source = startRedis(s, s.program, "", managed...)
		writeLate(s)
	}}, nil)
}

func TestReplaceLeavesACheckpoint(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	replace := func(move func(s *scene)) func(*scene) {
		return func(s *scene) {
			s.source.do("SET", "new", 1)
			s.target.do("SET", "old", 1)
			move(s)
			expectEqual(s, s.target, s.source.conn)
			if found, _ := filepath.Glob(filepath.Join(s.node.Data(), "flushed-*")); len(found) != 1 {
				s.Errorf("the checkpoints are %q", found)
			}
		}
	}
	play(t, scenes{
		"as a replica": replace(func(s *scene) { s.follow("--replace") }),
		"scan":         replace(func(s *scene) { s.start("--replace", "--scan").expect(s, 0) }),
		"by tracking": replace(func(s *scene) {
			s.source.do("ACL", "SETUSER", "default", "-psync")
			s.follow("--replace")
		}),
	}, nil)
}
