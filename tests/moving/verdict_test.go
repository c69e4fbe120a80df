package moving

import (
	"strings"
	"testing"
)

func TestVerdictNamesSettingsThatDiffer(t *testing.T) {
	t.Parallel()
	cache := []string{"--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lfu", "--notify-keyspace-events", "Ex"}
	const policy, events = "CONFIG SET maxmemory-policy allkeys-lru", "CONFIG SET notify-keyspace-events 'xE'"
	play(t, scenes{"until they agree": func(s *scene) {
		s.source.do("BGSAVE")
		s.follow()
		s.finish().expect(s, 0, policy, events, "BGSAVE", "safe to switch")
		s.target.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1gb", "notify-keyspace-events", "xE")
		scan := s.start("--scan")
		if scan.expect(s, 0); strings.Contains(scan.output(), policy) || strings.Contains(scan.output(), events) {
			s.Error("the settings agree")
		}
		s.source = startRedis(s, s.program, "")
		s.export().expect(s, 0, policy, events)
	}, "without CONFIG": func(s *scene) {
		s.source = startRedis(s, s.program, "", append(cache, managed...)...)
		dial(s, s.source.address).do("SUBSCRIBE", "__keyevent@0__:expired")
		s.follow()
		s.finish().expect(s, 0, policy, "may listen to its keyspace events")
	}}, nil, cache...)
}

// The servers here pass for Redis, and dump one key with the value of another.
func TestVerdictDoesNotRestOnDump(t *testing.T) {
	t.Parallel()
	const refusal = `another value in the copy for 1 of 2 sampled keys: "zip"`
	lie := func(s *scene, c conn, address string) string {
		c.do("MSET", "zip", "09603", "number", "9603")
		return relay(s.T, address, map[string]string{"DUMP zip": "DUMP number"})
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
