package merkle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// Enter copies to this node what other replicas hold of a partition, before the ring counts it as a
// replica. It takes the data of enough of the given nodes. If enough is 0, from must contain all
// living replicas, and Enter takes as many as are needed to have every acknowledged write. It may
// be repeated, and then copies only what is missing. It reports copied records to moved.
//
// Data that the node already has from before its sources' horizon is not trusted: it may be from a
// time when the node was a replica, and its tombstones may be collected. The sources collect
// nothing meanwhile (Requests.Moving). When the copy becomes a replica, it has the horizons of its
// sources.
func (k *Keeper) Enter(ctx context.Context, n ring.Partition, from []ring.NodeID, enough int, moved func(keys int, bytes int64)) error {
	r := k.o.Ring()
	if r == nil || int(n) >= r.Q {
		return errNoRing
	}
	ctx = byRing(ctx, r)
	if enough == 0 {
		enough = min(k.sources(len(r.Replicas(n))), len(from))
	}
	if err := k.ready(ctx, r, n); err != nil {
		return err
	}
	edition := k.partitionState(n).edition
	whole, failure := k.wholeCopies(ctx, n, r.NearestFirst(k.o.Self, from))
	if len(whole) < enough {
		return fmt.Errorf("too few replicas to copy from: %w", failure)
	}
	best, taken := preferClean(whole), 0
	agreed := best.clean
	first, last := r.SlotRange(n)
	k.o.Store.SetTakenHorizon(first, last, best.collected)
	for i, s := range whole {
		if s.clean < best.collected {
			failure = errors.Join(failure, fmt.Errorf("node %s: %w", k.o.Peers.Name(s.id), errBehind))
			continue
		}
		c := k.newCopyPair(n, s.id, s.state)
		c.deathHorizon, c.moved = best.collected, moved
		var others []copyState
		if i == 0 {
			c.replaceUpTo, others = best.collected, k.equalSources(r, best, whole)
		}
		err := c.copyRange(ctx, leavesOf(r, n), others)
		if err == nil {
			// If the source has turned out to be old, its data may be from before the horizon.
			now, asked := k.stateAt(ctx, s.id, n)
			if asked == nil {
				asked = now.checkEdition(s.edition)
			}
			if asked != nil {
				return errors.Join(failure, fmt.Errorf("node %s: %w", k.o.Peers.Name(s.id), asked)) // the next attempt copies everything again
			}
		}
		if err != nil {
			failure = errors.Join(failure, fmt.Errorf("copy from node %s: %w", k.o.Peers.Name(s.id), err))
			if i == 0 {
				return failure
			}
			continue
		}
		agreed = max(agreed, s.clean)
		taken++
	}
	if taken < enough {
		return fmt.Errorf("copied from %d of %d replicas: %w", taken, enough, failure)
	}
	if err := k.endEnter(r, n, edition, agreed, best.collected); err != nil {
		return err
	}
	k.announceHorizon(ctx, r, n)
	return nil
}

// announceHorizon sends the collected horizon to the replicas of a partition. One of them may have
// an old disk and no connection to the others, and must not be read beside this copy. Unreachable
// replicas get the horizon when they connect again.
func (k *Keeper) announceHorizon(ctx context.Context, r *ring.Ring, n ring.Partition) {
	for _, id := range r.Replicas(n) {
		if id != k.o.Self {
			_, _ = k.stateAt(ctx, id, n)
		}
	}
}

// sources returns how many of n replicas are needed to have every acknowledged write.
func (k *Keeper) sources(n int) int {
	return min(max(n-k.o.Requests.WriteQuorum(n)+1, 1), n)
}

// GiveUp makes a copy go on without records that damage has cost it. It is for copies that are no
// replica, because the replicas have those records. Older values may have been uncovered, so the
// copy has confirmed nothing any more. GiveUp reports whether anything was lost.
func (k *Keeper) GiveUp(n ring.Partition) (lost bool, err error) {
	spans := k.lost(k.o.Ring(), n)
	if len(spans) == 0 {
		return false, nil
	}
	k.o.Requests.NoteLostRecords(n)
	err = k.change([]ring.Partition{n}, true, func(_ int, p *partition) {
		p.renew()
		p.agreed = 0
	})
	if err == nil {
		err = k.salvageCollections(spans)
	}
	if err == nil {
		err = k.clearLost(spans)
	}
	return true, err
}

// ready makes the sums of this node's copy reliable.
func (k *Keeper) ready(ctx context.Context, r *ring.Ring, n ring.Partition) error {
	if _, err := k.GiveUp(n); err != nil {
		return err
	}
	return k.makeExact(ctx, leavesOf(r, n))
}

// copyState is the state of a partition's copy at one node.
type copyState struct {
	id ring.NodeID
	state
}

// wholeCopies requests the state of a partition from nodes. It returns those that can be used as
// sources, in the same order.
func (k *Keeper) wholeCopies(ctx context.Context, n ring.Partition, from []ring.NodeID) (whole []copyState, failure error) {
	for _, id := range from {
		s, err := k.stateAt(ctx, id, n)
		if err == nil {
			err = unfit(s)
		}
		if err != nil {
			failure = errors.Join(failure, fmt.Errorf("node %s: %w", k.o.Peers.Name(id), err))
			continue
		}
		whole = append(whole, copyState{id, s})
	}
	return whole, failure
}

// preferClean moves the first copy that is clean up to the highest collected horizon to the front, and returns it with
// that horizon. It need not have collected as far: a replica stops collecting when a transfer begins, and the nearest
// one may learn of that before the others.
func preferClean(whole []copyState) copyState {
	horizon := slices.MaxFunc(whole, func(a, b copyState) int { return cmp.Compare(a.collected, b.collected) }).collected
	at := max(0, slices.IndexFunc(whole, func(s copyState) bool { return s.clean >= horizon }))
	whole[0], whole[at] = whole[at], whole[0]
	best := whole[0]
	best.collected = horizon
	return best
}

// stateAt returns the state of a partition at another node. Unlike states it ignores the node's
// horizons, because the copy here is not trusted anyway, or is no replica.
func (k *Keeper) stateAt(ctx context.Context, id ring.NodeID, n ring.Partition) (state, error) {
	var t Tally
	s, err := k.askStates(ctx, id, []ring.Partition{n}, &t)
	if err != nil {
		return state{}, err
	}
	return s[0], nil
}

// endEnter durably records that a copy has the horizons of its sources, if its edition is still the
// one that was compared.
func (k *Keeper) endEnter(r *ring.Ring, n ring.Partition, edition uint32, agreed, collected hlc.Timestamp) error {
	was, same := false, false
	err := k.change([]ring.Partition{n}, true, func(_ int, p *partition) {
		if same = p.edition == edition; !same {
			return
		}
		was = p.filling
		p.filling, p.sources, p.reason = false, nil, ""
		p.agreed, p.collected = agreed, collected
	})
	if err == nil && !same {
		err = errEdition
	}
	if err != nil {
		return err
	}
	if was {
		k.fillEnded()
		k.o.Requests.SetFilled(n, true)
	}
	first, last := r.SlotRange(n)
	k.o.Store.SetDeathHorizon(first, last, collected)
	return nil
}

// Give sends another node, a replica, all data of a partition that it lacks and this node has. If
// this copy is not clean up to the replica's collected horizon, it sends only later data, because
// older data may be deleted. A receiver that is being filled is refused, because its horizon is not
// known yet.
func (k *Keeper) Give(ctx context.Context, n ring.Partition, to ring.NodeID, moved func(keys int, bytes int64)) error {
	r := k.o.Ring()
	if r == nil || int(n) >= r.Q {
		return errNoRing
	}
	if err := k.ready(ctx, r, n); err != nil {
		return err
	}
	return k.give(ctx, r, n, to, moved)
}

// give is Give for a copy whose sums are exact.
func (k *Keeper) give(ctx context.Context, r *ring.Ring, n ring.Partition, to ring.NodeID, moved func(keys int, bytes int64)) error {
	ctx = byRing(ctx, r)
	s, err := k.stateAt(ctx, to, n)
	switch {
	case err != nil:
		return err
	case unfit(s) != nil:
		return unfit(s)
	}
	c := k.newCopyPair(n, to, s)
	c.deathHorizon, c.oneWay, c.moved = s.collected, true, moved
	if own := k.partitionState(n); own.cleanUpTo() < s.collected {
		c.sendAfter = s.collected
	}
	return c.repair(ctx, leavesOf(r, n))
}

// Compare gives this node's copy of a partition and that of another replica what either had at the
// call. Both must be whole.
func (k *Keeper) Compare(ctx context.Context, n ring.Partition, with ring.NodeID) error {
	_, err := k.compareBy(ctx, k.o.Ring(), n, with)
	return err
}

// Sweep is Compare for a new leader. The other copy has had each strict record of this one that is older than lacksFrom,
// or all of them if that is 0.
func (k *Keeper) Sweep(ctx context.Context, n ring.Partition, with ring.NodeID) (lacksFrom hlc.Timestamp, err error) {
	return k.compareBy(ctx, k.o.Ring(), n, with)
}

func (k *Keeper) compareBy(ctx context.Context, r *ring.Ring, n ring.Partition, with ring.NodeID) (lacksFrom hlc.Timestamp, err error) {
	ctx = byRing(ctx, r)
	c, err := k.pairToCompare(ctx, r, n, with, unfitOrJumped)
	if c == nil {
		return 0, err
	}
	if err = c.repair(ctx, leavesOf(r, n)); c.skipped {
		return 1, err
	}
	return c.sentFrom, err
}

// pairToCompare returns nil if the copies are equal, or with an error. check says why a copy cannot take part.
func (k *Keeper) pairToCompare(ctx context.Context, r *ring.Ring, n ring.Partition, with ring.NodeID, check func(state) error) (*pair, error) {
	if err := k.makeExact(ctx, leavesOf(r, n)); err != nil {
		return nil, err
	}
	states, err := k.states(ctx, with, []ring.Partition{n}, new(Tally))
	if err != nil {
		return nil, err
	}
	own, other := k.stateOf(r, n), states[0]
	c := k.newPair(n, with, other)
	c.own, c.deathHorizon, c.skipRecheck = own.edition, max(own.collected, other.collected), true
	if min(own.clean, other.clean) < c.deathHorizon {
		return nil, errBehind
	}
	if err := errors.Join(check(own), check(other)); err != nil || own.sum == other.sum {
		return nil, err
	}
	return &c, nil
}

// Appoint starts to fill the partitions in which a ring makes this node the replacement of a dead
// member. It must be called before the node serves requests by that ring.
func (k *Keeper) Appoint(ps []ring.Partition) error {
	if len(ps) == 0 {
		return nil
	}
	for _, n := range ps {
		k.o.Requests.SetFilled(n, false)
	}
	began := int64(0)
	err := k.change(ps, true, func(_ int, p *partition) {
		if !p.filling {
			began++
		}
		p.filling, p.outrun = true, false
		p.renew()
		p.agreed, p.collected = 0, 0
	})
	k.fillsStarted(began)
	return err
}

// Appointed reports that the ring for which copies were appointed is adopted.
func (k *Keeper) Appointed() {
	if k.Metrics.Filling.Load() > 0 {
		k.wakeUp(wakeFill)
	}
}

// Fill fills an appointed copy now.
func (k *Keeper) Fill(ctx context.Context, n ring.Partition, moved func(keys int, bytes int64)) error {
	if !k.partitionState(n).filling {
		return nil
	}
	return k.fillWith(ctx, n, moved)
}

// IsFilling reports whether a copy is marked for a fill. The mark stays when its partition moves
// away, until Forget.
func (k *Keeper) IsFilling(n ring.Partition) bool { return k.partitionState(n).filling }

// Forget resets the state of a copy that was dropped and is no replica's.
func (k *Keeper) Forget(n ring.Partition) error {
	filling := false
	err := k.change([]ring.Partition{n}, false, func(_ int, p *partition) {
		filling = p.filling
		*p = partition{ended: p.ended, reported: p.known()}
		p.renew()
	})
	if err == nil && filling {
		k.fillEnded()
		k.o.Requests.SetFilled(n, true)
	}
	return err
}

// Steady returns when no round moves a horizon of this node's copies any more that began before
// Requests.Moving reported a transfer.
func (k *Keeper) Steady() {
	k.collecting <- struct{}{}
	defer func() { <-k.collecting }()
}
