package sim

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// mayDouble gives a quarter of the seeds, or all, one or two doublings of the partitions.
func (c *Config) mayDouble(always bool) {
	r := rand.New(rand.NewPCG(c.Seed, 11))
	if r.IntN(4) > 0 && !always {
		return
	}
	for range 1 + r.IntN(2) {
		c.Doublings = append(c.Doublings, c.drawMoment(r))
	}
}

// drawMoment draws a time shortly before or after a fault or a round of the clients.
func (c *Config) drawMoment(r *rand.Rand) time.Duration {
	moments := append([]time.Duration{c.Plan.Length / 4}, c.Plan.Rounds[:len(c.Plan.Rounds)/2]...)
	for _, s := range c.Plan.Strikes {
		moments = append(moments, s.At)
	}
	return max(moments[r.IntN(len(moments))]+time.Duration(r.IntN(80)-30)*time.Millisecond, 0)
}

// double has the partitions doubled, and tries again after an error, unless there are more by then than the
// first attempt has found. If members come and go in the run, half of the doublings are followed by a plan that
// spreads the halves.
func (w *World) double(draw uint64, found int) {
	if w.ending || w.failed() {
		return
	}
	again := func() { w.loop.after(300*time.Millisecond, func() { w.double(draw+1, found) }) }
	at := w.anyUp(draw)
	if at == nil || at.up().Ring() == nil {
		again()
		return
	}
	q := at.up().Ring().Q
	if found = cmp.Or(found, q); q > found {
		return
	}
	w.doubleAt(at, func(err error) {
		mayReplan := w.dynamicMembership() && at.up() != nil && !w.ending
		switch {
		case err != nil:
			again()
		case mayReplan && draw>>8%2 == 0:
			w.operate(at, "spread", replan(), nil)
		}
	})
	if victim := w.anyUp(draw >> 16); slices.Contains(w.c.Faults, KillMidWrite) && draw>>24%3 == 0 {
		w.takeDown(Strike{Fault: KillMidWrite, Length: time.Second, Draw: draw >> 32}, victim) // often while it adopts a ring
	}
}

// doubleAt requests one doubling at the node of a machine.
func (w *World) doubleAt(m *machine, done func(error)) {
	node := m.up()
	q := node.Ring().Q
	w.note("operator at %s: double %d partitions", m.name(), q)
	w.background.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), operatorWaits)
		defer cancel()
		_, err := node.Doubling.Double(ctx, q)
		w.loop.after(0, func() {
			if w.checkRings(); err == nil {
				w.metrics["doublings"]++
			}
			w.note("operator at %s: double: error %v", m.name(), err)
			done(err)
		})
	})
}
