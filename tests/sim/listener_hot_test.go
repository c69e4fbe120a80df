package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
)

// No command holds a hot key for a round trip. Clients of all three machines take turns with the lines of a
// case, one line at a time. The clock is simulated, so the counts depend on no machine. With journals they
// depend on the order of goroutines: a strict transaction in one slot serves 18 to 31. Strict moves serve the fewest;
// without groups they serve less than one.
func TestHotKeysServeManyCommandsInARoundTrip(t *testing.T) {
	const clients, roundTrip, rounds = 50, 20 * time.Millisecond, 30
	full := "rpush q" + strings.Repeat(" x", 2000)
	for _, c := range []struct {
		name, before string
		lines        []string
		least        int
	}{
		{"a contended lock", "ping", []string{"set q v nx", "set q v nx", "set q v nx", "del q"}, 20},
		{"a list that is often empty", "ping", []string{"lpush q x", "rpop q", "rpop q"}, 20},
		{"a script", "ping", []string{`eval "return redis.call('incr', KEYS[1])" 1 q`}, 20},
		{"a transaction on a large list", full, []string{"multi\nrpush q x\nllen q\nexec"}, 20},
		{"a move within a slot", full, []string{"lmove q {q}2 right left"}, 1},
		{"a transaction in one slot", full, []string{"multi\nrpush q x\nincr {q}n\nexec"}, 10},
		{"a blocking pop", full, []string{"brpop q 5"}, 5},
		{"a move to another slot", full, []string{"lmove q other right left"}, 1},
	} {
		for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
			t.Run(fmt.Sprint(c.name, ", ", mode), func(t *testing.T) {
				runScene(t, func(c *Config) { c.Mode, c.Pipeliners, c.Loops, c.Unrecorded = mode, 1, 2, true }, func(s *scene) {
					s.awaitSettled()
					s.listen(0).do(c.before)
					for _, m := range s.machines {
						s.net.Slow(m.index, roundTrip/4)
					}
					begun, answered, ends := 0, 0, false
					for i := range clients {
						l := s.listen(i % len(s.machines))
						var next func()
						next = func() {
							commands := strings.Split(c.lines[begun%len(c.lines)], "\n")
							begun++
							for _, command := range commands[:len(commands)-1] {
								l.send(command, nil)
							}
							l.send(commands[len(commands)-1], func(r redcon.RESP) {
								if r.Type == redcon.Error {
									t.Errorf("%s: %s", commands, r.Raw)
								}
								if answered++; !ends {
									next()
								}
							})
						}
						next()
					}
					s.runFor(rounds * roundTrip / 2)
					before := answered
					s.runFor(rounds * roundTrip)
					got := (answered - before) / rounds
					if t.Logf("%d commands in a round trip", got); got < c.least {
						t.Errorf("want at least %d", c.least)
					}
					ends = true
					s.await(time.Minute, "the last replies", func() bool { return answered == begun })
				})
			})
		}
	}
}
