package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

// A leader that comes back with an empty disk leaves its keys to others, but serves them if it has to.
func TestLeaderThatIsBeingFilled(t *testing.T) {
	inElectorates(t, func(e *electorate, emptied *machine) {
		second := e.machines[e.preferenceList("a")[1]]
		l := e.listen(e.preferenceList("a")[2])
		for i := range 200 {
			l.do(fmt.Sprint("set {a}", i, " ", strings.Repeat("v", 2000)))
			l.do(fmt.Sprint("hset {a}hash field", i, " ", strings.Repeat("v", 20)))
		}
		expectLeader := func(m *machine) {
			l.do("set {a}expired 1 px 10")
			e.runFor(2 * time.Second)
			for _, x := range [][2]string{{"exists {a}expired", ":0\r\n"}, {"hlen {a}hash", ":200\r\n"}, {"strlen {a}199", ":2000\r\n"}} {
				if got := string(l.do(x[0]).Raw); got != x[1] {
					e.t.Errorf("%s: %q, want %q", x[0], got, x[1])
				}
			}
			if _, leader := m.up().Terms().Of(ring.TokenOf(0, []byte("a"))).Vote(); leader != m.nodeID {
				e.t.Errorf("machine %d does not lead", m.index)
			}
		}
		e.runFor(3 * time.Second)
		e.fillSlowly(emptied)
		e.runFor(3 * time.Second)
		expectLeader(second)

		// Only it reaches both others. It hands over only once a minute, so then it has to answer itself.
		third := e.preferenceList("a")[2]
		e.net.Block(second.index, third)
		for range 8 {
			e.runFor(500 * time.Millisecond)
			l.do("incr {a}count")
		}
		e.net.Unblock(second.index, third)
		e.runFor(3 * time.Second)
		expectLeader(emptied)
		e.serveBut(nil)
		if e.runFor(3 * time.Second); emptied.up().Repair.Metrics.Filling.Load() == 0 {
			e.t.Error("the fill has ended first")
		}
		emptied.setMoveRate(0)
	})
}
