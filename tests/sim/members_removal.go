package sim

import (
	"math/rand/v2"
	"time"

	"kvstore/cluster/ring"
)

// removeDead lets the nodes remove dead members by themselves. Many faults last long enough for
// that, and no rule of the simulator keeps them from striking all holders of a write.
func removeDead(c *Config, r *rand.Rand) {
	c.Machines, c.Members, c.MaxDown = 5+r.IntN(2), 5, 2+r.IntN(2)
	c.RemoveAfter = time.Duration(1+r.IntN(15)) * time.Second
	c.Faults = []Fault{Restart, Restart, Restart, Kill, KillMidWrite, KillDuringTransfer, Isolate, Split, OneWay, Between, Pause, Cut, Join}
	c.FaultEvery, c.FaultFor = 2*c.FaultEvery, 25*time.Second
	if r.IntN(2) == 0 {
		c.MessageFaults = MessageFaults{Drop: 0.005, Duplicate: 0.01, Late: 0.01}
	}
	requireMajority(c)
}

// autoRemoved reports whether the newest ring says that a node was removed automatically.
func (w *World) autoRemoved(id ring.NodeID) bool {
	return w.newest != nil && isAutoRemoved(w.newest, id)
}

func isAutoRemoved(r *ring.Ring, id ring.NodeID) bool {
	gone, _ := r.GoneAs(id)
	return gone.Auto || r.Member(id) != nil && r.Member(id).Auto
}

// checkRemovals checks the automatic removals between two rings.
func (w *World) checkRemovals(before, r *ring.Ring) {
	if before == nil {
		return
	}
	removed := 0
	for _, m := range before.Members {
		if !m.Auto && isAutoRemoved(r, m.ID) {
			w.note("%s is removed automatically", m.Name)
			w.metrics["removals"]++
			removed++
		}
	}
	if removed > int(r.Epoch-before.Epoch) || removed > 0 && len(r.Voters()) < r.N {
		w.fail("removal", "epoch %d removes %d members and leaves %d", r.Epoch, removed, len(r.Voters()))
	}
}

// rejoin starts a node again that has learnt of its automatic removal, as the server does.
func (m *machine) rejoin() {
	m.stop(func() {
		m.lostAt = time.Now() // the next start deletes the data
		m.w.net.ForgetIncarnations(m.index)
		m.restart()
	})
}
