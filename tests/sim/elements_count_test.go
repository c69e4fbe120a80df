package sim

import (
	"fmt"
	"strconv"

	"kvstore/cluster/op"
)

// elementCounter is a field or score that is only incremented. Other elements make its key large.
type elementCounter struct {
	elementKey
	increment   string
	least, most int // acknowledged increments, and all that were not refused
}

func newElementCounters() (all []*elementCounter) {
	for _, mode := range []op.Mode{op.Strict, op.Sloppy} {
		all = append(all,
			&elementCounter{increment: "hincrby n 1", elementKey: elementKey{name: fmt.Sprint("fields", mode), mode: mode, add: "hset % 1", read: "hget n"}},
			&elementCounter{increment: "zincrby 1 n", elementKey: elementKey{name: fmt.Sprint("scores", mode), mode: mode, add: "zadd 5 %", read: "zscore n"}})
	}
	return all
}

func (l *elementLoad) count(c *elementCounter) {
	if l.draw.IntN(4) == 0 {
		l.send(&c.elementKey, c.add, fmt.Sprintf("%0400d", l.done), func([]string, error) {})
		return
	}
	c.most++
	l.send(&c.elementKey, c.increment, "", func(_ []string, err error) {
		switch outcomeOf(err) {
		case Acknowledged:
			c.least++
		case Refused:
			c.most--
		}
	})
}

// checkCounter checks at each replica that every increment has counted once.
func (s *scene) checkCounter(c *elementCounter) {
	for _, m := range s.replicasOf(c.name) {
		if n, _ := strconv.Atoi(s.say(m, ones, c.name, c.read)); n < c.least || n > c.most {
			s.fail("elements", "%s counts %d at n%d, want %d to %d", c.name, n, m, c.least, c.most)
		}
	}
}
