package merkle

import (
	"context"
	"errors"
	"math"
	"slices"

	"kvstore/cluster/ring"
)

// repairValues fetches the single values that a copy has lost. Their loss has uncovered nothing, so the copy needs
// no fill, and answers for its other keys meanwhile. Keys that stay lost are left to repairSpans.
// It returns the sources that it has found.
func (k *Keeper) repairValues(ctx context.Context, r *ring.Ring, n ring.Partition) (o *sources) {
	// Each other replica may end an attempt with a new edition, because it has repaired its own values.
	for range max(len(r.Replicas(n)), 1) {
		o = k.findSources(ctx, r, n)
		o.restores = k.restorers(byRing(ctx, r), n, o)
		err := k.repairValuesFrom(ctx, r, n, o)
		if err == nil {
			break
		}
		k.setReason(n, err)
	}
	return o
}

func (k *Keeper) repairValuesFrom(ctx context.Context, r *ring.Ring, n ring.Partition, o *sources) error {
	if !r.Holds(n, k.o.Self) {
		return nil
	}
	ctx = byRing(ctx, r)
	v := valueRepair{k: k, n: n, sources: o, votes: map[entry]int{}}
	lower, upper := leavesOf(r, n).tokens().bounds()
	unreadable, replaced, forget := k.o.Store.LostValues(lower, upper)
	var failure error
	for c := range v.pairs {
		if len(unreadable) > 0 {
			failure = errors.Join(failure, v.fetchUnreadable(ctx, c, unreadable))
			unreadable, replaced, forget = k.o.Store.LostValues(lower, upper)
		}
	}
	if len(replaced) == 0 {
		return failure
	}
	renew := func() { k.discardProgress(n) } // a comparison may have seen sums without the lost values
	if some, err := k.o.Store.ClearRestored(lower, upper, renew); err != nil {
		return err
	} else if some {
		k.markHere(n, 0)
		_, replaced, forget = k.o.Store.LostValues(lower, upper)
	}
	if len(replaced) == 0 {
		return errors.Join(failure, k.makeExact(ctx, leavesOf(r, n)))
	}
	// A comparison may have replaced a lost value by an older one. So these keys need as many sources as a fill.
	compared := 0
	for c := range v.pairs {
		if err := v.fetchNewer(ctx, c, replaced); err != nil {
			failure = errors.Join(failure, err)
		} else {
			compared++
		}
	}
	if compared < o.need {
		return failure
	}
	renew()
	if err := errors.Join(forget(), k.makeExact(ctx, leavesOf(r, n))); err != nil {
		return err
	}
	k.markHere(n, 0)
	return failure
}

// valueRepair is one attempt of repairValues.
type valueRepair struct {
	k *Keeper
	n ring.Partition
	*sources
	votes map[entry]int // how many replicas have listed a record
}

// pairs iterates over the whole replicas. They may be damaged too: a copy refuses to list or send what it has lost.
func (v *valueRepair) pairs(yield func(*pair) bool) {
	for id, s := range v.nearestFirst {
		if !s.whole() || v.usable(s) != nil {
			continue
		}
		c := v.k.newPair(v.n, id, s)
		if c.limit, c.restoresLogged = v.k.moveLimit, v.restores[id]; !yield(&c) {
			return
		}
	}
}

// fetchUnreadable fetches the records that have all that this copy has acknowledged: those with the sum of the lost
// value, and those in which enough replicas agree. The head of a large collection is of no use without its pages.
func (v *valueRepair) fetchUnreadable(ctx context.Context, c *pair, tokens []ring.Token) error {
	spans, err := v.k.notLostAt(ctx, v.n, spansOf(tokens), c.peer, v.states[c.peer])
	if err != nil {
		return err
	}
	c.skipPaged = true
	return c.fetchIf(ctx, spans, func(e entry, isOwn bool) bool {
		v.votes[e]++
		return isOwn || v.votes[e] >= v.need
	})
}

// fetchNewer merges what another replica has of readable keys.
func (v *valueRepair) fetchNewer(ctx context.Context, c *pair, tokens []ring.Token) error {
	c.deathHorizon = v.horizon
	return c.fetchIf(ctx, spansOf(tokens), func(_ entry, isOwn bool) bool { return !isOwn })
}

// fetchIf fetches the wanted records of spans. isOwn says that a head of this copy has the same sum.
func (c *pair) fetchIf(ctx context.Context, spans []span, wanted func(e entry, isOwn bool) bool) error {
	return c.eachList(ctx, spans, func(l listing) error {
		mine, _, _, err := c.k.list(ctx, l.spans, l.from, l.next, c.deathHorizon, math.MaxInt)
		if err != nil {
			return err
		}
		slices.SortFunc(mine, entry.compare)
		return c.fetch(ctx, slices.DeleteFunc(l.entries, func(e entry) bool {
			_, isOwn := slices.BinarySearchFunc(mine, e, entry.compare)
			return !wanted(e, isOwn)
		}))
	})
}
