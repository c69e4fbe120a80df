package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/hold"
)

// Machine 2 loses the node of a flush, which then reaches only machine 1. It must not count on from the old sum.
func TestFlushWhoseNodeIsLostLeavesNoOldSum(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Pipeliners, c.Loops, c.Mode, c.Timeout, c.Unrecorded = 3, 1, 1, op.Sloppy, 0, true
	}, func(s *scene) {
		s.awaitSettled()
		key := "k"
		for s.replicasOf(key)[0] != 2 {
			key += "k"
		}
		writer := s.listen(2)
		writer.do(fmt.Sprint("incrby ", key, " ", oldSum))
		s.net.SlowLink(0, 1, 50*time.Millisecond)
		s.net.SlowLink(1, 2, 100*time.Millisecond)
		s.listen(0).send("flushall", func(redcon.RESP) {})
		s.await(time.Second, "the hold", func() bool { return s.machines[2].up().Replica.Holds().Over(hold.All) != nil })
		s.runFor(10 * time.Millisecond)
		s.separate(0, 2)
		s.net.Cut(0, 2)
		s.runFor(time.Millisecond)
		sum := writer.do("incr " + key)
		s.runFor(5 * time.Second)
		if later := s.listen(1).do("get " + key); sum.Int() != 1 || later.String() != "1" {
			s.t.Errorf("INCR says %q, and a later GET %q", sum.Raw, later.Raw)
		}
	})
}
