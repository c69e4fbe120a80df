package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
)

// The first write of a partition takes six round trips, which here are more than its timeout.
func TestFirstWritesOutlastTheirElections(t *testing.T) {
	const clients, roundTrip = 60, 250 * time.Millisecond
	configure := func(c *Config) {
		c.Mode, c.Pipeliners, c.Loops, c.Unrecorded, c.Timeout, c.Partitions = op.Strict, 1, 2, true, time.Second, 64
	}
	runScene(t, configure, func(s *scene) {
		for _, m := range s.machines {
			s.net.Slow(m.index, roundTrip/4)
		}
		s.runFor(10 * time.Second)
		answered := 0
		for i := range clients {
			s.listen(i%len(s.machines)).send(fmt.Sprint("incr key", i), func(r redcon.RESP) {
				if answered++; r.Int() != 1 {
					t.Errorf("key %d: %q", i, r.Raw)
				}
			})
		}
		s.await(time.Minute, "all replies", func() bool { return answered == clients })
	})
}
