package sim

import (
	"testing"
	"time"

	"kvstore/cluster/op"
)

func TestLeaderDecidesWhenAFieldExpires(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Pipeliners, c.Loops, c.Mode, c.Skew, c.Unrecorded = 3, 1, 1, op.Strict, 0, true
	}, func(s *scene) {
		s.awaitSettled()
		order := s.replicasOf("h")
		s.machines[order[1]].setClock(200 * time.Millisecond)
		s.machines[order[2]].setClock(-200 * time.Millisecond)
		clients := []*listener{s.listen(order[0]), s.listen(order[1]), s.listen(order[2])}
		clients[0].do("hset h stays 1 goes 1")
		clients[0].do("hpexpire h 1000 fields 1 goes")
		for _, step := range []struct {
			after time.Duration
			want  int64
		}{{880 * time.Millisecond, 1}, {170 * time.Millisecond, 0}} {
			s.runFor(step.after)
			for i, l := range clients {
				if got := l.do("hexists h goes"); got.Int() != step.want {
					s.t.Errorf("replica %d says %q, want %d", i, got.Raw, step.want)
				}
			}
		}
	})
}
