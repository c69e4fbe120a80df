package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

// A leader that comes back with an empty disk leaves its keys to others. With registers it serves them if it has to.
func TestLeaderThatIsBeingFilled(t *testing.T) { onLogsAndRegisters(t, fillALeader) }

func fillALeader(t *testing.T) {
	inElectorates(t, func(e *electorate, emptied *machine) {
		second, third := e.machines[e.preferenceList("a")[1]], e.machines[e.preferenceList("a")[2]]
		leads := func(m *machine) bool {
			_, leader := m.up().Terms().Of(ring.TokenOf(0, []byte("a"))).Vote()
			return leader == m.nodeID
		}
		l := e.listen(third.index)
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
			if !leads(m) {
				e.t.Errorf("machine %d does not lead", m.index)
			}
		}
		e.runFor(3 * time.Second)
		e.fillSlowly(emptied)
		e.runFor(3 * time.Second)
		if e.c.getsLogs() && leads(third) { // the first one to answer its call succeeds a leader with a hole
			second, third = third, second
		}
		expectLeader(second)

		// Only it reaches both others. It hands over only once a minute, so then it has to answer itself.
		counter, leader := l, emptied
		if e.c.getsLogs() { // a store with a hole serves nothing, but its acknowledgements keep the leader going
			counter, leader = e.listen(second.index), second
		}
		e.net.Block(second.index, third.index)
		for range 8 {
			e.runFor(500 * time.Millisecond)
			counter.expectReply("incr {a}count", ":")
		}
		e.net.Unblock(second.index, third.index)
		e.runFor(3 * time.Second)
		expectLeader(leader)
		e.serveBut(nil)
		if e.runFor(3 * time.Second); emptied.up().Repair.Metrics.Filling.Load() == 0 {
			e.t.Error("the fill has ended first")
		}
		emptied.setMoveRate(0)
	}, func(c *Config) { c.LogTail = 1 << 10 }) // or the log would bring all keys
}
