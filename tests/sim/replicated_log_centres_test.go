package sim

import (
	"fmt"
	"testing"
	"time"

	"kvstore/tests/need"
)

// The third data centre is cut off while the others write. Its lag counts from the first of those writes until it has them.
func TestLagCountsTheEntriesOfLogs(t *testing.T) {
	need.Long(t)
	for _, tail := range []int64{0, 1} {
		inLogScene(t, func(s logScene) {
			cut, other := s.followers[0], s.followers[1]
			lag := func() time.Duration { return s.lowestLags()[cut.centre()] }
			s.runFor(10 * time.Second)
			s.isolate(cut.index)
			s.runFor(3 * time.Second)
			for i := range 10 {
				s.expect(fmt.Sprint("set key", i, " 1 -> OK"))
				s.runFor(time.Second)
			}
			if lag() < 10*time.Second {
				t.Errorf("the lag is %v, ten seconds after a write that is missing", lag())
			}
			s.leader.kill()
			s.leader.start()
			s.runFor(5 * time.Second)
			s.at(other).expect("set later 1 -> OK")
			if s.runFor(5 * time.Second); lag() < 20*time.Second {
				t.Errorf("the lag is %v after a restart of the leader", lag())
			}
			s.heal()
			s.await(time.Minute, "the end of the lag", func() bool { return lag() < 5*time.Second })
			if log := cut.up().Logs.Of(0); log.Status().HasHole {
				t.Error("the lag ends before the hole")
			}
		}, func(c *Config) { c.Centres, c.PerCentre, c.Partitions, c.LogTail = 3, 1, 1, tail })
	}
}
