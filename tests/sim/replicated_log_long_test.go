package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
	"kvstore/tests/need"
)

// A long write reaches the replicas before its entry, so the logs send no fragment of it.
func TestLogPreparesEachKindOfLongWrite(t *testing.T) {
	need.Long(t)
	const methodFragment = 2
	value := strings.Repeat("v", 9<<20)
	for partitions, commands := range map[int][][]string{
		1: {{"set", "long", value}, {"hset", "hash", "field", value}, {"mset", "short", "1", "long", value}},
		2: {{"mset", "a", value, "b", value}}, // their slots are in different halves
	} {
		inSeriesScene(t, func(c *Config) {
			c.StrictOnly, c.Partitions, c.Preferred, c.Storage = true, partitions, []int{0}, storage.Options{Fsync: storage.SyncAlways}
		}, func(s manyKeys) {
			s.expect("mset a 1 b 1 -> OK")
			for i, command := range commands {
				s.net.traffic.take()
				reply, fragments := s.listen(i).call(command), 0
				s.runFor(time.Second)
				for what, count := range s.net.traffic.take() {
					if what.kind == wire.Log && what.method == methodFragment {
						fragments += count
					}
				}
				if reply.Type == redcon.Error || fragments > 0 {
					t.Errorf("%d partitions, %s: %s after %d fragments", partitions, command[0], reply.Raw, fragments)
				}
			}
			s.expect("flushall -> OK")
		})
	}
}
