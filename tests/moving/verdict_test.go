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
