package sim

import (
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// A run of this script lasts longer than a ring does, and most rings change one of its partitions.
func TestSlowScriptEndsDuringADecommission(t *testing.T) {
	need.Long(t)
	const script = `eval "for i = 1, 60 do redis.call('incr', 'counter' .. i) end return 1" 0`
	runScene(t, func(c *Config) {
		c.Machines, c.Members, c.MaxDown, c.Partitions = 5, 5, 1, 256
		c.Pipeliners, c.Loops, c.Mode, c.Unrecorded = 1, 1, op.Strict, true
	}, func(s *scene) {
		s.awaitSettled()
		s.net.Steady(4 * oneWay)
		client, leaving := s.listen(0), s.machines[1].nodeID
		client.do(script)
		s.operate(s.machines[0], "decommission n1", replan(ring.Decommission{ID: leaving}), nil)
		s.await(time.Minute, "the plan", func() bool { return len(s.machines[0].up().Ring().Transfers) > 0 })
		for len(s.machines[0].up().Ring().Transfers) > 0 {
			began, first := time.Now(), s.machines[0].up().Ring().Epoch
			reply := client.do(script)
			if rings := s.machines[0].up().Ring().Epoch - first; reply.Type == redcon.Error || rings > 10 {
				t.Errorf("%q after %v and %d rings", reply.Raw, time.Since(began), rings)
			}
		}
	})
}
