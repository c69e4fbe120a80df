package replog_test

import (
	"testing"

	"kvstore/cluster/replog"
)

// The tail and the arena grow in steps, which many entries share.
func TestRequestsAllocateNothingOfTheirOwn(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader, payload, waiter := c.at(0), make([]byte, 150), new(recorder)
		term := leader.Status().Term
		var run replog.Run
		allocations := testing.AllocsPerRun(10_000, func() {
			run, _ = leader.Admit(term, partitions)
			if _, err := run.Propose(payload); err != nil {
				c.Fatal(err)
			}
			read, _ := leader.BeginRead(partitions)
			both, _ := run.Mark(0).Join(read)
			leader.Await(both, waiter, 0)
		})
		if allocations != 0 {
			c.Errorf("a write and a read take %v allocations", allocations)
		}
	})
}
