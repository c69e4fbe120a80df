package sim

import (
	"fmt"
	"testing"
	"time"
)

// A new node asks the members in the order of gossip, which still shows the hung one as alive.
func TestJoinPassesOverAHungMember(t *testing.T) {
	for hung := 1; hung < 3; hung++ {
		t.Run(fmt.Sprint(hung), func(t *testing.T) {
			runScene(t, func(c *Config) { c.Machines, c.Members, c.Earlier, c.Preferred = 4, 3, nil, nil }, func(s *scene) {
				s.net.Pause(hung)
				s.runFor(2 * time.Second)
				m, began := s.machines[3], time.Now()
				s.c.AwaitCommit = false
				m.join()
				s.await(time.Minute, "the join", func() bool { return s.machines[0].up().Ring().Member(m.nodeID) != nil })
				if took := time.Since(began); took > 20*time.Second {
					t.Errorf("the join has taken %v", took)
				}
				s.net.Resume(hung)
			})
		})
	}
}
