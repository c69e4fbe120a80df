package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

// pausesAndRepeats pauses one machine at a time. Its peers give up on it by each of their rules: the
// timeout, its silence, and the end of its connections.
func pausesAndRepeats(c *Config, r *rand.Rand) {
	withScenario(c, r, repeatingClients{})
	c.Machines, c.Spared, c.Single, c.Pipeliners = 3+2*r.IntN(2), 1, true, 16
	c.Mode = []op.Mode{op.Sloppy, op.Sloppy, op.Strict}[r.IntN(3)]
	c.Timeout = []time.Duration{0, 0, 150 * time.Millisecond, 4 * time.Second}[r.IntN(4)]
	c.Skew = time.Duration(r.IntN(2)) * 200 * time.Millisecond
	c.Once, c.FaultBetween = slices.Repeat([]Fault{Pause}, 24), [2]time.Duration{100 * time.Millisecond, 3 * time.Second}
	c.Ops, c.OnChange, c.ThinkTime = 100, 80, time.Duration(10+r.IntN(100))*time.Millisecond
}

// repeatingClients is a scenario in which each client uses one key, with one command at a time. After an
// error it repeats the command, and then goes on.
type repeatingClients struct{}

// begin connects most clients to the machine that is spared.
func (repeatingClients) begin(w *World) bool {
	for _, c := range w.pipeliners[min(2, len(w.pipeliners)):] { // a shrunk run may have fewer
		c.home = w.machines[0]
	}
	return true
}

func (repeatingClients) draw(c *pipeliner) [][]string {
	if c.last != nil && c.last.Outcome != Acknowledged {
		return [][]string{c.last.Words}
	}
	patterns := [][]string{
		{"get K", "set K V", "set K V", "del K", "append K V", "getset K V"},
		{"hgetall K", "hset K E V", "hset K E V", "hdel K E", "del K"},
		{"lrange K 0 -1", "rpush K V", "rpush K V", "lpop K", "del K"},
	}[c.id%3]
	if c.rand.IntN(3) == 0 {
		patterns = patterns[:1] // the read
	}
	return [][]string{c.command(patterns, c.key(0), "")}
}

func (repeatingClients) check(r *Result) (string, error) {
	m, own := &model{command.NewTable()}, make([][]*Command, r.Config.Pipeliners)
	for _, c := range r.Commands {
		own[c.Client] = append(own[c.Client], c)
	}
	var err error
	for _, commands := range own {
		err = cmp.Or(err, checkOwn(m, commands, true))
	}
	return "late", err
}
