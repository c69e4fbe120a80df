package merkle

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/storage/vary"
)

// beginCopy waits until no other copy of a partition runs. A node that enters may also fill the partition. Side by
// side, both would fetch every record, and only one could store them as tables.
func (k *Keeper) beginCopy(ctx context.Context, n ring.Partition) (end func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for running := k.copies[n]; running != nil; running = k.copies[n] {
		k.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
		}
		if k.mu.Lock(); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	ended := make(chan struct{})
	k.copies[n] = ended
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.copies, n)
		close(ended)
	}, nil
}

// A stream is one goroutine of a copy. It has a fixed eighth of all leaves, or a whole partition if that is less. So a
// node with few partitions copies as much at once as one with many.
const streamLeaves = Leaves / 8

// copyRange copies all differences of a range. Its streams first take the stretches in which many leaves differ. Then
// it exchanges the remaining differences.
//
// The streams read from c and from the peers of others in turns. What the others send is trusted no more than what
// this copy had before, because the exchange with c follows.
func (c *pair) copyRange(ctx context.Context, l leafRange, others []copyState) error {
	end, err := c.k.beginCopy(ctx, c.p)
	if err != nil {
		return err
	}
	defer end()
	stretches, nothing, err := c.differences(ctx, []leafRange{l})
	if err != nil {
		return err
	}
	stretches = slices.DeleteFunc(stretches, func(s leafRange) bool {
		return s.hi-s.lo < bulkLeaves && s != l && !s.all(nothing)
	})
	each := min(l.hi-l.lo, streamLeaves)
	streams, reporting := make([]stream, (l.hi-l.lo)/each), make(chan struct{}, 1)
	var wg sync.WaitGroup
	for i := range streams {
		s, lo := &streams[i], l.lo+uint32(i)*each
		s.begin(c, leafRange{lo, lo + each}, reporting)
		s.stretches = s.leaves.clip(stretches)
		if turn := int(lo/each) % (len(others) + 1); turn > 0 {
			s.peer, s.edition = others[turn-1].id, others[turn-1].edition
		}
		wg.Go(func() { s.err = s.run(ctx, c) })
	}
	wg.Wait()
	for i := range streams {
		c.tally.add(streams[i].tally)
		c.skipped, err = c.skipped || streams[i].skipped, cmp.Or(err, streams[i].err)
	}
	if err != nil {
		return err
	}
	return c.repair(ctx, l)
}

// bulkLeaves is the number of adjacent differing leaves that a stream takes. On a node with millions of keys they
// have a few hundred.
const bulkLeaves = 8

// equalSources returns those copies that may share the work of a first source: they are whole, have its horizon, and
// are as near.
func (k *Keeper) equalSources(r *ring.Ring, first copyState, all []copyState) []copyState {
	return slices.DeleteFunc(slices.Clone(all), func(s copyState) bool {
		isEqual := unfit(s.state) == nil && s.collected == first.collected && s.clean >= first.collected
		return !isEqual || s.id == first.id || r.AreDistant(s.id, first.id)
	})
}

// stream copies the stretches of some leaves, in order.
type stream struct {
	pair
	leaves    leafRange
	stretches []leafRange // that remain
	position  uint32      // the first leaf that it has not passed
	err       error
}

// begin makes the stream a pair like c. The streams of a copy take turns at reporting, which holds one token.
func (s *stream) begin(c *pair, l leafRange, reporting chan struct{}) {
	s.pair, s.leaves, s.position = *c, l, l.lo
	s.tally, s.differing = new(Tally), make(map[uint32]bool)
	s.moved = func(keys int, bytes int64) {
		reporting <- struct{}{}
		c.reportMoved(keys, int(bytes))
		<-reporting
	}
	s.reached = func(leaf uint32) {
		if reporting <- struct{}{}; c.passed != nil && leaf > s.position {
			c.passed(leaf - s.position)
			s.position = leaf
		}
		<-reporting
	}
}

// run copies the stretches. If another source fails, it goes on with the first one.
func (s *stream) run(ctx context.Context, first *pair) error {
	for len(s.stretches) > 0 {
		s.reached(s.stretches[0].lo)
		switch err := s.copySpan(ctx, s.stretches[0].tokens()); {
		case err == nil:
			s.stretches = s.stretches[1:]
		case s.peer == first.peer:
			return err
		default:
			s.peer, s.edition = first.peer, first.edition
		}
	}
	s.reached(s.leaves.hi)
	return nil
}

// judgedRecords is the number of this copy's records for which copySpan decides at once.
const judgedRecords = 1024

// copySpan pulls those parts of a span of which this copy lacks more than half, and fetches single records elsewhere.
// So it takes at most about twice what is missing. The sums cannot tell that: in a large copy, a few minutes of writes
// change all of them.
func (s *stream) copySpan(ctx context.Context, whole span) error {
	lacking := span{whole.lo, whole.lo} // adjacent parts are pulled together, for larger tables
	for rest := whole; rest.lo < rest.hi; {
		part, mine, err := s.firstRecords(ctx, rest)
		if err != nil {
			return err
		}
		wanted, isMost, err := s.lacksIn(ctx, part, mine)
		if err != nil {
			return err
		}
		if rest.lo = part.hi; isMost {
			lacking.hi = part.hi
			if rest.lo < rest.hi && leafOf(lacking.hi)-leafOf(lacking.lo) < sectionLeaves {
				continue
			}
		}
		if lacking.lo < lacking.hi {
			if err := s.pullAs(ctx, lacking, true); err != nil {
				return err
			}
		}
		s.count(0, len(wanted))
		if err := s.fetch(ctx, wanted); err != nil {
			return err
		}
		lacking = span{rest.lo, rest.lo}
		s.reached(leafOf(rest.lo))
	}
	return nil
}

// firstRecords returns the beginning of a span in which this copy has about judgedRecords, and their list.
func (c *pair) firstRecords(ctx context.Context, s span) (part span, mine []entry, err error) {
	mine, next, _, err := c.k.list(ctx, []span{s}, nil, nil, c.deathHorizon, vary.JudgedRecords.Or(judgedRecords))
	if len(next) > 0 {
		s.hi = max(paddedToken(next), s.lo+1)
	}
	return s, mine, err
}

// lacksIn returns the records of a span that only the other copy has. If they are most of its records, it only
// reports that.
func (c *pair) lacksIn(ctx context.Context, s span, mine []entry) (wanted []entry, isMost bool, err error) {
	if len(mine) == 0 {
		return nil, true, nil
	}
	l := listing{spans: []span{s}}
	if err := c.askList(ctx, &l, 2*len(mine)); err != nil {
		return nil, false, err
	}
	if _, wanted = diff(mine, l.entries); len(l.next) > 0 || 2*len(wanted) > len(l.entries) {
		return nil, true, nil
	}
	return wanted, false, nil
}
