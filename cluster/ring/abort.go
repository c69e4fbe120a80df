package ring

import "slices"

// Pause returns the ring in which no transfer begins, or in which they may begin again. Transfers
// under way continue.
func Pause(r *Ring, paused bool) (*Ring, error) {
	if r.Paused == paused {
		return r, nil
	}
	d := r.draft()
	d.Paused = paused
	return d.seal()
}

// Abort returns the ring in which planned changes are given up:
//
//   - Waiting transfers are dropped, copying ones are taken back, and Switched ones run to their
//     end.
//   - Members that were to get their first replica are Joining again.
//   - Leaving members that still hold replicas are Active again.
//   - The replica count from before an unfinished change of it is restored.
//
// Transfers that replace removed members continue. Abort also plans transfers for partitions that
// lack replicas, because of a half-done change or because the ring grew from too few members.
// Partitions with too many replicas keep them until the next plan.
func Abort(r *Ring) (*Ring, error) {
	d := r.draft()
	d.restoreReplication()
	targets := d.dropPlanned()
	lists := d.listsAfter()
	holds := make(map[NodeID]bool)
	for p := range lists {
		for _, list := range [2][]NodeID{lists[p], d.lists[p]} {
			for _, id := range list {
				holds[id] = true
			}
		}
	}
	for i := range d.Members {
		switch m := &d.Members[i]; {
		case m.State == Active && !holds[m.ID] && targets[m.ID]:
			m.State = Joining
		case m.State == Leaving && holds[m.ID]:
			m.State = Active
		}
	}
	if err := d.planMissing(r); err != nil {
		return nil, err
	}
	if d.equal(r) {
		return r, nil
	}
	d.Planned = d.Epoch
	return d.seal()
}

// dropPlanned drops the transfers that Abort drops, and returns their targets.
func (d *draft) dropPlanned() (targets map[NodeID]bool) {
	targets = make(map[NodeID]bool)
	var list []NodeID
	kept := make([]Transfer, 0, len(d.Transfers))
	for i, t := range d.Transfers {
		if i == 0 || d.Transfers[i-1].Partition != t.Partition {
			list = slices.Clone(d.lists[t.Partition])
		}
		// A transfer that was planned to follow a dropped one may not fit the list any more.
		fits := t.Step != Waiting || slices.Contains(list, t.From) && !slices.Contains(list, t.To)
		if t.Step != Switched && !(d.fills(t) && fits) {
			targets[t.To] = true
			continue
		}
		list = listAfter(d.Ring, t, list)
		kept = append(kept, t)
	}
	d.Transfers = kept
	return targets
}

// restoreReplication restores the replica count from before an unfinished change, if at least one
// member could hold replicas under it.
func (d *draft) restoreReplication() {
	former := &Ring{N: d.FormerN, PerDC: d.FormerPerDC}
	if d.FormerN == 0 || !slices.ContainsFunc(d.Members, func(m Member) bool {
		return (m.State == Leaving || m.State == Active) && m.Weight > 0 && former.ReplicasIn(m.DC) > 0
	}) {
		return
	}
	d.N, d.PerDC, d.FormerN, d.FormerPerDC = d.FormerN, d.FormerPerDC, 0, nil
}

// planMissing plans replacements for removed members and missing replicas, if some of them have no
// transfer yet.
func (d *draft) planMissing(r *Ring) error {
	settled := d.listsAfter()
	lacks := make([]bool, d.Q)
	due := false
	for p, list := range settled {
		lacks[p] = d.lacks(list)
		due = due || lacks[p] || slices.ContainsFunc(list, d.removed)
	}
	if !due {
		return nil
	}
	if _, err := d.plan(r, nil); err != nil {
		return err
	}
	d.Transfers = slices.DeleteFunc(d.Transfers, func(t Transfer) bool { return t.Step == Waiting && !d.fills(t) && !lacks[t.Partition] })
	return nil
}

// lacks reports whether a list has fewer replicas than configured, in total or in a data centre,
// although there are members for more.
func (d *draft) lacks(list []NodeID) bool {
	if len(d.PerDC) == 0 {
		return len(list) < min(d.N, d.holders(""))
	}
	for _, asked := range d.PerDC {
		has := 0
		for _, id := range list {
			if d.Member(id).DC == asked.DC {
				has++
			}
		}
		if has < min(asked.N, d.holders(asked.DC)) {
			return true
		}
	}
	return false
}

// Recover returns the first ring of a new generation. It is for a cluster that has lost the
// majority of its voters for good. All voters but the survivors are removed, and survivors fill the
// replacements. Partitions that no survivor holds begin empty; the plan's notes name them.
func Recover(r *Ring, survivors []NodeID) (*Ring, *Plan, error) {
	var changes []Change
	for _, id := range r.Voters() {
		if !slices.Contains(survivors, id) {
			changes = append(changes, Remove{ID: id, Lose: true})
		}
	}
	d := r.draft()
	plan, err := d.replan(r, changes)
	if err != nil {
		return nil, nil, err
	}
	d.Generation++
	d.Prev = nil
	next, err := d.seal()
	return next, plan, err
}
