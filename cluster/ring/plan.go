package ring

import (
	"fmt"
	"slices"

	"kvstore/storage/plural"
)

// Plan describes the data movement that a new ring causes.
type Plan struct {
	Epoch     Epoch      // epoch of the ring from which the plan was made; AsOf takes it
	Transfers []Transfer // all waiting transfers, sorted by partition
	MinMoves  int        // least number of replicas that must move for these shares; spreading replicas may take more
	PerNode   []Share    // one for each member of the new ring
	Notes     []string   // constraints that cannot be met, and limits that override a weight
}

// Moves returns the number of replicas that are copied. Dropped replicas do not count.
func (p *Plan) Moves() (n int) {
	for _, t := range p.Transfers {
		if t.To != 0 {
			n++
		}
	}
	return n
}

// Share is the number of replicas of a member, and their part of all replicas.
type Share struct {
	ID        NodeID
	Weight    float64
	Ideal     float64 // replicas by weight alone
	Target    float64 // replicas by weight within what racks and DCs allow
	Before    int     // replicas in the previous ring
	After     int     // replicas when all transfers are done
	Primaries int     // partitions of which it is primary then

	BeforePart, AfterPart float64 // as fractions of one
}

// plan returns the differences between prev and the claim's table in r.
func (c *claim) plan(r, prev *Ring) *Plan {
	plan := &Plan{Notes: c.notes, MinMoves: c.leastMoves(), PerNode: make([]Share, len(r.Members))}
	for i := range r.Members {
		plan.PerNode[i] = Share{ID: r.Members[i].ID, Weight: r.Members[i].Weight}
	}
	for i := range c.nodes {
		node := &c.nodes[i]
		s := &plan.PerNode[node.member]
		s.Ideal, s.Target = node.ideal, node.share
		s.After, s.Primaries = node.held, node.primary
		s.AfterPart = float64(s.After) / float64(c.q*c.n)
	}
	if prev != nil {
		plan.Epoch = prev.Epoch
		for i := range plan.PerNode {
			s := &plan.PerNode[i]
			s.Before = prev.holdings(s.ID)
			s.BeforePart = float64(s.Before) / float64(len(prev.table))
		}
	}
	c.noteMissing(r, plan)
	return plan
}

// noteMissing adds a note for each replica count or rack spread for which there are too few
// members.
func (c *claim) noteMissing(r *Ring, plan *Plan) {
	note := func(format string, args ...any) { plan.Notes = append(plan.Notes, fmt.Sprintf(format, args...)) }
	if len(r.PerDC) == 0 {
		if c.n < r.N {
			note("%d replicas are asked for, and there are members for %d", r.N, c.n)
		}
		if racks := len(c.racks); racks > 1 && racks < c.n {
			note("%s for %d replicas: some replicas of a partition share a rack", plural.Of(racks, "rack"), c.n)
		}
		return
	}
	for _, asked := range r.PerDC {
		dc := slices.IndexFunc(c.dcs, func(g group) bool { return g.name == "data centre "+asked.DC })
		has, racks := 0, 0
		if dc >= 0 {
			has = c.dcs[dc].limit
			for _, rack := range c.racks {
				if rack.parent == dc {
					racks++
				}
			}
		}
		if has < asked.N {
			note("data centre %s: %d replicas are asked for, and there are members for %d", asked.DC, asked.N, has)
		}
		if racks > 1 && racks < has {
			note("data centre %s: %s for %d replicas: some replicas of a partition share a rack", asked.DC, plural.Of(racks, "rack"), has)
		}
	}
	for i := range r.Members {
		if m := &r.Members[i]; m.holds() && r.ReplicasIn(m.DC) == 0 {
			note("%s holds nothing: data centre %s gets no replicas", m.title(), m.DC)
		}
	}
}

// holdings returns the number of replicas of a node.
func (r *Ring) holdings(id NodeID) (n int) {
	for _, holder := range r.ids {
		if holder == id {
			n++
		}
	}
	return n
}

// movesOf pairs the nodes that enter a partition's list with those that leave it.
func movesOf(r, prev *Ring) (moves []Transfer) {
	for p := range Partition(r.Q) {
		var before, leaving []NodeID
		if prev != nil {
			before = prev.Replicas(p)
		}
		now := r.Replicas(p)
		for _, id := range before {
			if !slices.Contains(now, id) {
				leaving = append(leaving, id)
			}
		}
		for _, id := range now {
			if slices.Contains(before, id) {
				continue
			}
			move := Transfer{Partition: p, To: id}
			if len(leaving) > 0 {
				move.From, leaving = leaving[0], leaving[1:]
			}
			moves = append(moves, move)
		}
	}
	return moves
}
