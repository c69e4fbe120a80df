package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidwall/redcon"
)

// absence takes a machine away, and brings it back. back returns when the machine takes clients.
type absence struct {
	name        string
	leave, back func(s *scene, m int)
}

var absences = []absence{
	{"restart", func(s *scene, m int) { s.machines[m].kill() }, func(s *scene, m int) {
		s.machines[m].start()
		s.awaitFrontend(m)
	}},
	{"stall", func(s *scene, m int) { s.net.Pause(m) }, func(s *scene, m int) { s.net.Resume(m) }},
	{"cut", func(s *scene, m int) { s.isolate(m) }, func(s *scene, m int) {
		for other := range s.machines {
			s.net.Unblock(m, other)
			s.net.Unblock(other, m)
		}
	}},
}

func (s *scene) awaitFrontend(m int) {
	s.await(time.Minute, "the start", func() bool { return s.machines[m].process.frontend != nil })
}

// inClusterScope runs a scene on three members with the default profile and scope. A fourth machine may join.
func inClusterScope(t *testing.T, act func(s manyKeys)) {
	inSeriesScene(t, func(c *Config) { c.Machines, c.Redis, c.StrictOnly, c.ClusterScope = 4, true, true, true }, act)
}

// expectNoWrite lets a new client of a machine write every few milliseconds, and checks that no write passes.
func (s manyKeys) expectNoWrite(m int) {
	s.t.Helper()
	for range 40 {
		s.listen(m).send("incr n", nil)
		s.runFor(50 * time.Millisecond)
	}
	s.runFor(5 * time.Second)
	s.expect("exists n -> 0")
}

func TestReturningNodeHasTheClientPause(t *testing.T) {
	for _, a := range absences {
		for _, away := range []time.Duration{0, 5 * time.Second} {
			t.Run(fmt.Sprint(a.name, " for ", away), func(t *testing.T) {
				inClusterScope(t, func(s manyKeys) {
					a.leave(s.scene, 2)
					s.runFor(away)
					s.expect("client pause 600000 write -> OK")
					a.back(s.scene, 2)
					s.expectNoWrite(2)
					s.expect("client unpause -> OK")
					s.listen(2).expectReply("set k 1", "+OK")
				})
			})
		}
	}
}

func TestJoiningNodeHasTheClientPause(t *testing.T) {
	inClusterScope(t, func(s manyKeys) {
		s.expect("client pause 600000 write -> OK")
		s.machines[3].join()
		s.awaitFrontend(3)
		s.await(time.Minute, "the join", func() bool { return s.machines[3].up() != nil })
		s.expectNoWrite(3)
	})
}

func TestReturningNodeRevivesNoClientPause(t *testing.T) {
	for _, a := range absences {
		for _, commands := range [][2]string{{"client pause 600000 write", "client unpause"}, {"client pause 5000 all", "ping"}} {
			t.Run(a.name+" after "+commands[0], func(t *testing.T) {
				inClusterScope(t, func(s manyKeys) {
					s.expect(commands[0] + " -> OK")
					a.leave(s.scene, 2)
					s.runFor(5 * time.Second)
					s.expect(commands[1])
					a.back(s.scene, 2)
					s.runFor(2 * time.Second)
					written := 0
					for m := range 3 {
						s.listen(m).send("incr n", func(r redcon.RESP) { written = max(written, int(r.Int())) })
					}
					if s.runFor(time.Second); written != 3 {
						t.Errorf("%d of 3 nodes take writes", written)
					}
				})
			})
		}
	}
}
