package sim

import (
	"fmt"
	"slices"
	"time"

	"kvstore/cluster/ring"
)

// ringVersion identifies a ring.
type ringVersion struct {
	generation uint64
	epoch      ring.Epoch
}

// stepTrap waits until a transfer reaches a step, and then strikes its source or its target.
type stepTrap struct {
	step   ring.Step
	target bool // strike the target, not the source
	until  time.Time
	strike func(m *machine)
}

// checkedAtOnce bounds the machines whose rings are checked after one event. More take turns.
const checkedAtOnce = 40

// checkRings checks the rings that nodes have adopted since the last event.
func (w *World) checkRings() {
	for range min(len(w.machines), checkedAtOnce) {
		m := w.machines[w.ringChecks%len(w.machines)]
		w.ringChecks++
		node := m.up()
		if node == nil {
			continue
		}
		r := node.Ring()
		if r == m.lastRing {
			continue
		}
		m.lastRing = r
		v := ringVersion{r.Generation, r.Epoch}
		if hash, known := w.rings[v]; known && hash != r.Hash() {
			w.fail("ring", "two rings have generation %d and epoch %d; one is at %s", r.Generation, r.Epoch, m.name())
		} else if known {
			continue
		}
		w.rings[v] = r.Hash()
		newer := w.newest == nil || r.NewerThan(w.newest)
		if err := CheckRing(r); err != nil && w.formed {
			w.fail("ring", "epoch %d at %s: %v", r.Epoch, m.name(), err)
		}
		if newer {
			w.checkRemovals(w.newest, r)
			w.newest = r
			w.updateNodeIDs()
			w.checkStepTraps()
			w.sendMore()
		}
	}
}

// updateNodeIDs finds machines that lost their disk and then their place. Their nodes are members
// under a new ID.
func (w *World) updateNodeIDs() {
	for _, m := range w.machines {
		if id := m.id(); id != m.nodeID && w.newest.Member(id) != nil && w.isExcluded(m) {
			m.nodeID = id
		}
		if member := w.newest.Member(m.nodeID); member != nil {
			m.joining = member.State == ring.Joining
		}
	}
}

// CheckRing checks the placement of replicas. As long as there are enough members, each partition
// has N distinct holders and each data centre has its share of them. At most one transfer of a
// partition is under way.
func CheckRing(r *ring.Ring) error {
	able := make(map[string]int)
	for i := range r.Members {
		if m := &r.Members[i]; m.State == ring.Active && m.Weight > 0 {
			able[m.DC]++
			able[anywhere]++
		}
	}
	want := map[string]int{anywhere: min(able[anywhere], r.N)}
	if len(r.PerDC) > 0 {
		want[anywhere] = 0
	}
	for _, dc := range r.PerDC {
		want[dc.DC] = min(able[dc.DC], dc.N)
		want[anywhere] += want[dc.DC]
	}
	for p := range ring.Partition(r.Q) {
		holds := countHolders(r, p)
		for dc, n := range want {
			if holds[dc] < n && !isGrowing(r, p, dc) {
				return fmt.Errorf("partition %d has %d of %d holders (%s)", p, holds[dc], n, dc)
			}
		}
	}
	for i, t := range r.Transfers {
		if i > 0 && t.Step != ring.Waiting && r.Transfers[i-1].Partition == t.Partition {
			return fmt.Errorf("two transfers of partition %d are in progress", t.Partition)
		}
	}
	return nil
}

// countHolders counts the distinct holders of a partition, by data centre and in total.
func countHolders(r *ring.Ring, p ring.Partition) map[string]int {
	holders := slices.Clone(r.Replicas(p))
	slices.Sort(holders)
	holders = slices.Compact(holders)
	holds := map[string]int{anywhere: len(holders)}
	for _, id := range holders {
		holds[r.Member(id).DC]++
	}
	return holds
}

// anywhere is the key for the total of all data centres.
const anywhere = "anywhere"

// isGrowing reports whether a partition is about to get another replica in a data centre, or
// anywhere. The transfer may come from a time with too few members. In a data centre it may also
// belong to an earlier plan that moves a replica from elsewhere and has to end first.
func isGrowing(r *ring.Ring, p ring.Partition, dc string) bool {
	return slices.ContainsFunc(r.Transfers, func(t ring.Transfer) bool {
		return t.Partition == p && (t.From == 0 || t.To != 0 && dc != anywhere && r.Member(t.To).DC == dc)
	})
}

// checkStepTraps strikes the machines whose transfers have reached the awaited step.
func (w *World) checkStepTraps() {
	w.stepTraps = slices.DeleteFunc(w.stepTraps, func(h *stepTrap) bool {
		if w.ending || time.Now().After(h.until) {
			return true
		}
		for _, t := range w.newest.Transfers {
			id := t.From
			if h.target {
				id = t.To
			}
			if m := w.machineOf(id); t.Step == h.step && m != nil {
				w.loop.after(0, func() { h.strike(m) })
				return true
			}
		}
		return false
	})
}
