package ring

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// Replan applies the changes, and returns the ring that lists the transfers to the best table for
// them, with the plan. Transfers under way are kept and treated as done; waiting ones are planned
// anew. If nothing changes, Replan returns r. It may fail with ErrOutgrown.
func Replan(r *Ring, changes ...Change) (*Ring, *Plan, error) {
	d := r.draft()
	plan, err := d.replan(r, changes)
	if err != nil {
		return nil, nil, err
	}
	if d.equal(r) {
		return r, plan, nil
	}
	if err := r.checkGrowth(d.Ring); err != nil {
		return nil, nil, err
	}
	d.Planned = d.Epoch
	d.notePreferred(r, plan)
	next, err := d.seal()
	return next, plan, err
}

// replan applies the changes and plans the transfers.
func (d *draft) replan(r *Ring, changes []Change) (*Plan, error) {
	for _, c := range changes {
		if err := c.apply(d); err != nil {
			return nil, err
		}
	}
	for _, check := range d.checks {
		if err := check(); err != nil {
			return nil, err
		}
	}
	if onlyPrefers(changes) {
		return planPrimaries(r), nil
	}
	return d.plan(r, d.replacements)
}

// plan replaces the waiting transfers with those that lead to the best table.
func (d *draft) plan(r *Ring, replacements []Replace) (*Plan, error) {
	d.Transfers = slices.DeleteFunc(d.Transfers, func(t Transfer) bool { return t.Step == Waiting })
	// The claim starts from the table as it is when the transfers under way are done.
	base := &Ring{Q: d.Q, Members: d.Members}
	base.layLists(d.listsAfter())
	c := newClaim(d.Ring, base, replacements)
	if len(c.nodes) == 0 {
		return nil, errors.New("no member could hold partitions: all are leaving, removed or joining, weigh nothing, or are in data centres that get no replicas; commit, join or weigh one first")
	}
	c.run()
	plan := c.plan(d.Ring, r)
	if lost := d.onlyWith(0); len(lost) > 0 {
		plan.Notes = append(plan.Notes, fmt.Sprintf("no living member has everything of %s: what is left of it is all there will be", partitions(lost)))
	}
	kept := d.Transfers
	d.Transfers = nil
	for p := range d.lists {
		for len(kept) > 0 && int(kept[0].Partition) == p {
			d.Transfers = append(d.Transfers, kept[0])
			kept = kept[1:]
		}
		planned := d.transfersOf(Partition(p), base.idsOf(p), c.idsOf(p))
		d.Transfers = append(d.Transfers, planned...)
		plan.Transfers = append(plan.Transfers, planned...)
	}
	return plan, nil
}

// idsOf returns a list of a ring whose ids are not derived yet.
func (r *Ring) idsOf(p int) []NodeID {
	var ids []NodeID
	for _, m := range r.table[r.starts[p]:r.starts[p+1]] {
		ids = append(ids, r.Members[m].ID)
	}
	return ids
}

// idsOf returns the nodes that hold p in the claim.
func (c *claim) idsOf(p int) []NodeID {
	ids := make([]NodeID, len(c.sets[p]))
	for i, x := range c.sets[p] {
		ids[i] = c.members[c.nodes[x].member].ID
	}
	return ids
}

// transfersOf returns the transfers that lead from one list of p to another, in their order of
// execution. Positions of removed members come first, then added replicas, then moves, then dropped
// replicas. A removed member without a replacement is dropped from the list at once, because it has
// nothing to hand over.
func (d *draft) transfersOf(p Partition, now, then []NodeID) []Transfer {
	missing := func(list []NodeID) func(NodeID) bool {
		return func(id NodeID) bool { return slices.Contains(list, id) }
	}
	leaving := slices.DeleteFunc(slices.Clone(now), missing(then))
	entering := slices.DeleteFunc(slices.Clone(then), missing(now))
	slices.SortStableFunc(leaving, func(a, b NodeID) int { return -compareBools(d.removed(a), d.removed(b)) })
	var transfers []Transfer
	for _, from := range leaving {
		if len(entering) > 0 {
			at := d.nearest(from, entering)
			transfers = append(transfers, Transfer{Partition: p, From: from, To: entering[at]})
			entering = slices.Delete(entering, at, at+1)
		} else if d.removed(from) {
			d.drop(p, from)
		} else {
			transfers = append(transfers, Transfer{Partition: p, From: from})
		}
	}
	for _, to := range entering {
		transfers = append(transfers, Transfer{Partition: p, To: to})
	}
	slices.SortStableFunc(transfers, func(a, b Transfer) int { return cmp.Compare(d.rank(a), d.rank(b)) })
	return transfers
}

// rank is the sort key of the transfers of one partition.
func (d *draft) rank(t Transfer) int {
	switch {
	case d.fills(t):
		return 0
	case t.From == 0:
		return 1
	case t.To != 0:
		return 2
	}
	return 3
}

// nearest returns the index of the node that is best suited to take another's position: one of the
// same rack, or else of the same data centre. So replicas stay spread during the transfers.
func (d *draft) nearest(id NodeID, nodes []NodeID) int {
	from, best, bestNear := d.Member(id), 0, -1
	for i, other := range nodes {
		near, m := 0, d.Member(other)
		if m.DC == from.DC {
			near = 1
			if m.Rack == from.Rack {
				near = 2
			}
		}
		if near > bestNear {
			best, bestNear = i, near
		}
	}
	return best
}

// balancePrimaries puts one node first in each list, so that primaries are divided by weight. It
// moves no data, and runs only when no transfer is left. Until then a node that replaces a primary
// is primary itself.
func (d *draft) balancePrimaries(lists [][]NodeID) {
	weights := 0.0
	c := &claim{q: len(lists), members: d.Members}
	number := make(map[NodeID]int)
	for i := range d.Members {
		number[d.Members[i].ID] = len(c.nodes)
		c.nodes = append(c.nodes, claimNode{member: i, weight: d.Members[i].Weight})
	}
	c.sets = make([][]int, c.q)
	for p, list := range lists {
		for _, id := range list {
			c.sets[p] = append(c.sets[p], number[id])
			c.nodes[number[id]].held++
		}
	}
	for i := range c.nodes {
		if c.nodes[i].held > 0 {
			weights += c.nodes[i].weight
		}
	}
	if weights == 0 {
		return
	}
	c.choosePrimaries(c.shuffled())
	for p := range lists {
		copy(lists[p], c.idsOf(p))
	}
}
