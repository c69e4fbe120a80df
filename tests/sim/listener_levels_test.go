package sim

import (
	"testing"
	"time"
)

// TestWritesAtWOneNeedOnlyRReplicas kills two of three replicas, one after the other.
func TestWritesAtWOneNeedOnlyRReplicas(t *testing.T) {
	runScene(t, func(c *Config) { c.Machines, c.Pipeliners, c.Loops = 3, 1, 1 }, func(s *scene) {
		s.awaitSettled()
		l := s.listen(0)
		expect := func(command, want string) {
			if got := l.do("quorum call " + command).String(); got[:min(len(got), len("NOQUORUM"))] != want {
				s.t.Errorf("%s: %q, want %q", command, got, want)
			}
		}
		l.do("quorum set sloppy")
		s.machines[1].kill()
		s.runFor(time.Second)
		expect("quorum one rpush list a", "1")
		expect("all one incr number", "1")
		s.machines[2].kill()
		s.runFor(time.Second)
		expect("quorum one rpush list b", "NOQUORUM")
		expect("one one rpush list b", "2")
		expect("one one blmove list other left left 0", "a")
		s.machines[1].start()
		s.machines[2].start()
		s.awaitWhole("to be whole again")
		expect("all - lindex list 0", "b")
	})
}
