package merkle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

const (
	// fillAgain is the first pause between attempts to fill a copy. It doubles up to fillSeldom.
	// The return of a peer ends a pause, and only the time that has passed makes the next one longer.
	fillAgain  = 500 * time.Millisecond
	fillSeldom = 8 * time.Second
)

// runFill fills copies that lack data they once held.
func (k *Keeper) runFill() {
	var paused time.Duration // since the work began
	for wait, idle, rested := fillAgain, true, time.Now(); k.waitFor(wakeFill, wait); rested = time.Now() {
		if paused += time.Since(rested); idle {
			paused = 0
		}
		damaged := k.findLost()
		filling := k.fillingNow()
		wait = min(fillAgain+paused, fillSeldom)
		if idle = len(filling) == 0 && !damaged; idle {
			wait = fillSeldom // new work wakes this goroutine
		}
		var wg sync.WaitGroup
		slots := make(chan struct{}, maxConcurrentPairs)
		failures := make([]error, len(filling))
		for i, p := range filling {
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				if err := k.fill(k.ctx, p); err != nil && k.ctx.Err() == nil {
					k.setReason(p, err)
					failures[i] = err
				}
			})
		}
		wg.Wait()
		k.noteDamage(k.o.Ring())
		k.o.Jobs.Note("filling", cmp.Or(k.needsOperator(), cmp.Or(failures...)))
	}
}

func (k *Keeper) setReason(n ring.Partition, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.parts[n].reason = err.Error()
}

// fillingNow returns the partitions that are being filled.
func (k *Keeper) fillingNow() (ps []ring.Partition) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range k.parts {
		if k.parts[i].filling {
			ps = append(ps, ring.Partition(i))
		}
	}
	return ps
}

// fill copies what the reachable replicas have of a partition, and ends the fill when that is
// sufficient.
//
// The first source is the whole replica with the highest collected horizon. Its data replaces what
// this copy has from at or before the horizon, because the tombstones for it are gone. Later writes
// are merged, because this copy may have helped to acknowledge them. Then the other replicas
// follow. Copies that lack data themselves count only if all living replicas are reached, because
// each of them may lack acknowledged writes and tombstones.
func (k *Keeper) fill(ctx context.Context, n ring.Partition) error { return k.fillWith(ctx, n, nil) }

func (k *Keeper) fillWith(ctx context.Context, n ring.Partition, moved func(keys int, bytes int64)) error {
	end, err := k.beginFill(ctx, n)
	if err != nil {
		return err
	}
	defer end()
	r := k.o.Ring()
	switch ctx = pace.Urgent(byRing(ctx, r)); {
	case r == nil || int(n) >= r.Q || !concerns(r, n, k.o.Self):
		return errNotReplica
	case !k.partitionState(n).filling:
		return nil // another call has filled it
	}
	k.openHole(n)
	o := k.findSources(ctx, r, n)
	if o.whole() == 0 && !o.all() {
		return fmt.Errorf("no whole replica to fill from: %w", o.failure)
	}
	if err := k.checkDamagedCopies(ctx, r, n, o); err != nil {
		return err
	}
	// Records that are lost from here on are restored by the next attempt, which first checks its
	// sources.
	if err := k.restoreLost(ctx, r, n, k.lost(r, n), o); err != nil {
		return err
	}
	first, last := r.SlotRange(n)
	k.o.Store.SetTakenHorizon(first, last, o.horizon)
	f := filling{k: k, n: n, leaves: leavesOf(r, n), sources: o, moved: moved}
	defer func() { k.noteReached(f.part, 0) }()
	if err := f.makeClean(ctx); err != nil {
		return err
	}
	if k.awaitsRestore(n, o) { // not earlier, because a replica that is restored late needs the others clean
		return errUnrestored
	}
	if err := f.copyOthers(ctx); err != nil {
		return err
	}
	return k.endFill(r, n, f.edition, o.horizon)
}

// filling is an attempt to fill a copy.
type filling struct {
	k *Keeper
	n ring.Partition
	*sources
	edition uint32 // of the copy; copied data counts only for this edition
	moved   func(keys int, bytes int64)
	leaves  leafRange
	part    float64 // of leaves, which the streams have passed
}

// pass reports progress within the partition. The first copy passes all its leaves.
func (f *filling) pass(leaves uint32) {
	part := min(f.part+float64(leaves)/float64(f.leaves.hi-f.leaves.lo), 1)
	f.k.noteReached(f.part, part)
	f.part = part
}

// makeClean replaces the data of this copy from at or before the horizon with that of the first
// source, unless that is done already.
func (f *filling) makeClean(ctx context.Context) error {
	k, own := f.k, f.k.partitionState(f.n)
	if len(own.sources) > 0 && own.clean < f.horizon {
		k.discardProgress(f.n)
		own = k.partitionState(f.n)
	}
	if f.edition = own.edition; len(own.sources) > 0 {
		return nil
	}
	source := f.firstSource(k.o.Self, &own)
	s := f.states[source]
	if source != k.o.Self {
		others := k.equalSources(k.o.Ring(), copyState{source, s}, f.reachable())
		if err := f.copyFrom(ctx, source, f.horizon, others); err != nil {
			return fmt.Errorf("node %s: %w", k.o.Peers.Name(source), err)
		}
	}
	return k.recordProgress(f.n, f.edition, func(p *partition) {
		p.clean = max(s.clean, f.horizon)
		if s.whole() && source != k.o.Self {
			p.sources = []ring.NodeID{source}
		}
	})
}

// copyOthers copies from as many other replicas as are needed.
func (f *filling) copyOthers(ctx context.Context) error {
	k, failure := f.k, f.failure
	got := slices.Clone(k.partitionState(f.n).sources)
	for id, s := range f.nearestFirst {
		if slices.Contains(got, id) {
			continue
		}
		err := f.usable(s)
		if err == nil {
			err = f.copyFrom(ctx, id, 0, nil)
		}
		if err == nil && s.whole() && !s.damaged() {
			err = k.recordProgress(f.n, f.edition, func(p *partition) { p.sources = append(p.sources, id) })
		}
		if k.checkEdition(f.n, f.edition) != nil {
			return errors.Join(failure, err)
		}
		if err != nil {
			failure = errors.Join(failure, fmt.Errorf("node %s: %w", k.o.Peers.Name(id), err))
			continue
		}
		got = append(got, id)
	}
	if whole := len(k.partitionState(f.n).sources); whole < f.need && len(got) < f.living {
		return fmt.Errorf("copied from %d of %d replicas: %w", whole, f.need, failure)
	}
	return nil
}

// copyFrom copies from another replica, and then requests its state once more. If its edition has
// changed, its data may have come from an old disk, and everything is copied again. A damaged copy is a source
// outside its lost spans, like one that is being filled.
func (f *filling) copyFrom(ctx context.Context, id ring.NodeID, replaceUpTo hlc.Timestamp, others []copyState) error {
	k, s := f.k, f.states[id]
	isPartial := s.damaged() && s.flags&flagInexact == 0 && f.isFurtherSource()
	if err := s.unreliable(); err != nil && !isPartial {
		return err
	}
	c := k.newCopyPair(f.n, id, s)
	c.deathHorizon, c.replaceUpTo, c.moved = f.horizon, replaceUpTo, k.addCopied
	c.passed, c.contest = f.pass, k.contestOf(f.n, replaceUpTo)
	if f.moved != nil {
		c.moved = func(keys int, bytes int64) {
			k.addCopied(keys, bytes)
			f.moved(keys, bytes)
		}
	}
	var err error
	if isPartial {
		err = c.fetchUndamaged(ctx, f.leaves, s)
	} else {
		err = c.copyRange(ctx, leavesOf(k.o.Ring(), f.n), others)
	}
	if err != nil {
		return err
	}
	now, err := k.states(ctx, id, []ring.Partition{f.n}, c.tally)
	if err == nil {
		err = now[0].checkEdition(c.edition)
	}
	if isPartial && errors.Is(err, errDamaged) {
		err = nil
	}
	if err != nil {
		k.discardProgress(f.n)
	}
	return err
}

// isFurtherSource reports whether the copy is clean by a whole replica, and all others are reached. A source then
// only adds what it has.
func (f *filling) isFurtherSource() bool {
	return f.all() && len(f.k.partitionState(f.n).sources) > 0
}

// fetchUndamaged fetches what this copy lacks of a damaged one, outside the spans that it has lost. Its sums must be exact.
func (c *pair) fetchUndamaged(ctx context.Context, l leafRange, s state) error {
	leaves, err := c.findDifferences(ctx, []leafRange{l})
	if err != nil {
		return err
	}
	var spans []span
	for _, r := range runs(leaves) {
		spans = append(spans, r.tokens())
	}
	if spans, err = c.k.notLostAt(ctx, c.p, spans, c.peer, s); err != nil {
		return err
	}
	return c.fetchIf(ctx, spans, func(_ entry, isOwn bool) bool { return !isOwn })
}

// beginFill waits until no other goroutine fills the partition, so that each source is counted
// once.
func (k *Keeper) beginFill(ctx context.Context, n ring.Partition) (end func(), err error) {
	for {
		k.mu.Lock()
		other, mine := k.fills[n], make(chan struct{})
		if other == nil {
			k.fills[n] = mine
		}
		k.mu.Unlock()
		if other == nil {
			return func() {
				k.mu.Lock()
				defer k.mu.Unlock()
				delete(k.fills, n)
				close(mine)
			}, nil
		}
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// discardProgress discards the progress of a fill.
func (k *Keeper) discardProgress(n ring.Partition) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.parts[n].renew()
}

// recordProgress records the progress of a fill, if the edition is unchanged.
func (k *Keeper) recordProgress(n ring.Partition, edition uint32, note func(p *partition)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := &k.parts[n]
	if p.edition != edition {
		return errEdition
	}
	note(p)
	return nil
}

// endFill ends the fill of an edition. From now on the copy has the agreed horizon of its first
// source. Its own earlier one does not count, because the confirmed data may have been lost.
func (k *Keeper) endFill(r *ring.Ring, n ring.Partition, edition uint32, horizon hlc.Timestamp) error {
	ended := false
	err := k.change([]ring.Partition{n}, true, func(_ int, p *partition) {
		if ended = p.filling && p.edition == edition && p.clean >= p.reported; ended {
			p.filling, p.sources, p.reason, p.forgetLost = false, nil, "", false
			p.agreed, p.collected, p.parted = p.clean, horizon, 0
		}
	})
	if err == nil && !ended {
		err = errEdition
	}
	if err != nil {
		return err
	}
	first, last := r.SlotRange(n)
	k.o.Store.SetDeathHorizon(first, last, horizon)
	k.o.Requests.SetFilled(n, true)
	if k.partitionState(n).filling { // a new fill has begun meanwhile
		k.o.Requests.SetFilled(n, false)
	}
	k.fillEnded()
	k.Metrics.Filled.Add(1)
	k.o.Logger.Info().Uint16("partition", uint16(n)).Int64("left", k.Metrics.Filling.Load()).Msg("local copy filled")
	k.markHere(n, 0)
	return nil
}
