package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/ring"
)

// drawPreferred draws an order of some of the first machines.
func drawPreferred(draw uint64, machines int) []int {
	r := rand.New(rand.NewPCG(draw, 9))
	return r.Perm(machines)[:1+r.IntN(machines)]
}

// mayPrefer gives a third of the seeds preferred primaries.
func (c *Config) mayPrefer() {
	if rand.New(rand.NewPCG(c.Seed, 10)).IntN(3) == 0 {
		c.Preferred = drawPreferred(c.Seed, c.Machines)
	}
}

// preferring returns the change that prefers those of some machines that are members.
func (w *World) preferring(machines []int) ringChange {
	change := ring.Prefer{Local: w.c.LocalPrimaries}
	for _, i := range machines {
		if m := w.machines[i]; !m.out && m.up() != nil {
			change.IDs = append(change.IDs, m.up().Self().ID)
		}
	}
	return replan(change)
}

// awaitPreferred gives a ring that has just formed the primaries of Config.Preferred.
func (w *World) awaitPreferred() bool {
	if w.c.Preferred == nil && !w.c.LocalPrimaries {
		return true
	}
	defer func(commands int) { w.c.OnChange = commands }(w.c.OnChange)
	w.c.OnChange = 0 // the run has not begun
	done := false
	w.operate(w.machines[0], fmt.Sprint("prefer ", w.c.Preferred), w.preferring(w.c.Preferred), func(err error) {
		if done = true; err != nil {
			w.fail("ring", "prefer: %v", err)
		}
	})
	// A disk may take longer to store the ring than a command may wait.
	isBehind := func(m *machine) bool { return !m.out && m.up().Ring().Epoch < w.newest.Epoch }
	return w.await(time.Minute, "the preferred primaries", func() bool { return done && w.whole() && !slices.ContainsFunc(w.machines, isBehind) })
}

// reorders returns the next preferred primaries, which may be none. In a run that has some, they take the place
// of every second change of a weight.
func (w *World) reorders(s Strike) (machines []int, ok bool) {
	return drawPreferred(s.Draw, w.c.Machines)[1:], w.c.Preferred != nil && s.Draw>>24%2 == 0
}
