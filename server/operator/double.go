package operator

import (
	"context"
	"fmt"

	"kvstore/cluster/ring"
	"kvstore/server/admin"
	"kvstore/server/admin/phrase"
	"kvstore/storage/plural"
)

// Double implements admin.Operator.
func (o Operator) Double(ctx context.Context, partitions int) (admin.Changed, error) {
	if o.View.Ring() == nil {
		return admin.Changed{}, errNoRing
	}
	r, err := o.Doubling.Double(ctx, partitions)
	out, err := outcomeOf(r, true, err)
	if err == nil && out.Note == "" {
		out.Note = fmt.Sprintf("the cluster has %d partitions; to spread them: kvstore cluster commit", r.Q)
	}
	return out, err
}

// costOfFourNodes is the note on the first division. Its figure is that of "MULTI without a hash tag" in the benchmark capacity.
const costOfFourNodes = "four nodes serve only about a quarter as many transactions without hash tags as three nodes do; " +
	"if those are much of the load, stay at three nodes, and give them larger disks"

// planGrown is ring.Replan for changes that first double the partitions to q.
func planGrown(r *ring.Ring, q int, changes []ring.Change) (*ring.Ring, *ring.Plan, error) {
	grown, err := ring.Grown(r, q)
	if err != nil {
		return nil, nil, err
	}
	next, plan, err := ring.Replan(grown, changes...)
	if err != nil {
		return nil, nil, err
	}
	plan.Notes = append(plan.Notes, fmt.Sprintf("even shares need more partitions, so they first double from %d to %d; this cannot be undone", r.Q, grown.Q),
		"a strict transaction on keys of several partitions then takes several round trips instead of one; keys with the same hash tag stay in one partition")
	if r.Q == 1 {
		plan.Notes = append(plan.Notes, costOfFourNodes)
	}
	return next, plan, nil
}

// spanNotes says which share of the recent transactions would span the partitions of a ring, if these follow the nodes.
// For a single partition it looks ahead to the first division.
func (o Operator) spanNotes(ctx context.Context, r *ring.Ring) []string {
	const ofFourNodes = 4
	if !r.Follows {
		return nil
	}
	q := max(r.Q, ofFourNodes)
	spanning, all := o.View.Spanning(ctx, q)
	if all == 0 {
		return nil
	}
	return []string{fmt.Sprintf("with %d partitions, %.0f%% of about %s %s; ordered pipelines count, and undeclared keys of scripts do not",
		q, 100*float64(spanning)/float64(all), plural.Of(int(all), "recent transaction"), phrase.WouldSpan)}
}
