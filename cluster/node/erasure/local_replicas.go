package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// These steps bring the node each deletion that a client may have seen acknowledged.

// compare gives each local copy all that the other replicas and the fallbacks have. It also waits until the foreign
// records are handed over: the node cannot tell whether they are dead, and they may be one of only two copies.
func (r *run) compare() attempt {
	var isDone []bool // by partition
	return func(ctx context.Context) (left int, failure error) {
		now := r.Ring()
		if now == nil {
			return math.MaxInt, errNoRing
		}
		if len(isDone) != now.Q { // the partitions may have been doubled
			isDone = make([]bool, now.Q)
		}
		note := func(p ring.Partition, reason string) {
			if isDone[p] = reason == ""; !isDone[p] {
				left, failure = left+1, cmp.Or(failure, fmt.Errorf("partition %d: %s", p, reason))
			}
		}
		var held []ring.Partition
		elsewhere := map[ring.Partition]string{}
		for p := range ring.Partition(now.Q) {
			switch {
			case isDone[p]:
			case now.Holds(p, r.Self):
				// First, because a hint that is delivered during the round may reach a replica after its comparison.
				if held = append(held, p); !r.Repair.OnlyAtReplicas(ctx, now, p) {
					elsewhere[p] = "a fallback may have writes that the replicas lack"
				}
			case r.HasForeign(now, p):
				note(p, "the node keeps records for other nodes")
			default:
				note(p, "")
			}
		}
		for i, round := range r.Repair.Round(ctx, held) {
			note(held[i], cmp.Or(round.Reason, elsewhere[held[i]]))
		}
		return left, failure
	}
}

// awaitJournals waits until the runs that have effects in the local journals have left them. Their deletions are then
// applied, and no entry or overflow record has their values.
func (r *run) awaitJournals() attempt {
	var awaited map[journal.ID]bool
	return func(context.Context) (int, error) {
		open, err := r.runsWithEffects()
		if err != nil {
			return math.MaxInt, err
		}
		if awaited == nil {
			awaited = open
		}
		if maps.DeleteFunc(awaited, func(id journal.ID, _ bool) bool { return !open[id] }); len(awaited) > 0 {
			return len(awaited), errors.New("a journal keeps the effects of one")
		}
		return 0, nil
	}
}

func (r *run) runsWithEffects() (map[journal.ID]bool, error) {
	v, runs := r.Requests.View(), map[journal.ID]bool{}
	if v == nil {
		return nil, errNoRing
	}
	for p := range ring.Partition(v.Ring.Q) {
		for _, k := range [...]replica.Key{r.Requests.JournalKey(v, p), r.Requests.OverflowKey(v, p)} {
			entries, err := nodestate.EntriesIn(r.Replica, k)
			if err != nil {
				return nil, err
			}
			for _, e := range entries {
				if journal.HasEffects(e) {
					runs[e.ID] = true
				}
			}
		}
	}
	return runs, nil
}
