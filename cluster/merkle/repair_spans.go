package merkle

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// tokensAtOnce is the number of tokens whose records a spanRepair gathers in one step.
const tokensAtOnce = 128

// repairSpans restores lost records in place, while the copy answers for its other keys.
//
// A lost key becomes readable with its first write. So that write has the records of all sources together: a copy
// that is being filled may be the only other one that has acknowledged the last of them. Up to the horizon a whole
// copy decides, because the others may have deleted values, and so may this one below its loss.
//
// Spans that no whole copy has stay lost. So do large collections, which take more than one write.
func (k *Keeper) repairSpans(ctx context.Context, r *ring.Ring, n ring.Partition, o *sources) error {
	if !r.Holds(n, k.o.Self) || !o.suffice() {
		return nil
	}
	ctx = byRing(ctx, r)
	lower, upper := leavesOf(r, n).tokens().bounds()
	clearPresent := k.o.Store.ClearerOfLost(lower, upper)
	unreadable, replaced, _ := k.o.Store.LostValues(lower, upper)
	p := spanRepair{k: k, clean: k.partitionState(n).agreed, values: union(spansOf(slices.Concat(unreadable, replaced)))}
	if err := p.addSources(ctx, n, o); err != nil {
		return err
	}
	repaired, err := p.run(ctx, k.lost(r, n))
	if err != nil || len(repaired) == 0 {
		return err
	}
	if err := k.salvageCollections(repaired); err != nil {
		return err
	}
	k.o.Requests.NoteLostRecords(n)
	err = k.change([]ring.Partition{n}, true, func(_ int, own *partition) { // makes the records durable too
		own.renew() // a comparison may have seen sums without the lost records
		own.agreed = min(own.agreed, p.clean)
	})
	if err != nil {
		return err
	}
	if err := clearPresent(boundsOf(repaired)); err != nil {
		return err
	}
	k.o.Logger.Info().Uint16("partition", uint16(n)).Int("ranges", len(repaired)).Msg("lost records are repaired from other replicas")
	k.markHere(n, 0)
	return k.makeExact(ctx, leavesOf(r, n))
}

// spanRepair is one attempt of repairSpans.
type spanRepair struct {
	k       *Keeper
	sources []*spanSource
	values  []span // of lost values, which the sums of this copy still count
	large   []span // of large collections
	// clean is the horizon up to which all bases are clean. One of them may be an old disk that no node has noticed.
	clean hlc.Timestamp
}

// spanSource is another copy, outside the spans that it has lost itself.
type spanSource struct {
	pair
	state     state
	lost      []span
	mayDecide bool // about the data up to the horizon
}

// addSources adds all reachable replicas.
func (p *spanRepair) addSources(ctx context.Context, n ring.Partition, o *sources) error {
	for id, s := range o.nearestFirst {
		lost, err := p.k.lostAt(ctx, n, id, s)
		if err != nil {
			return fmt.Errorf("node %s: %w", p.k.o.Peers.Name(id), err)
		}
		c := p.k.newPair(n, id, s)
		c.deathHorizon, c.replaceUpTo, c.limit, c.restoresLogged = o.horizon, o.horizon, p.k.moveLimit, o.restores[id]
		p.sources = append(p.sources, &spanSource{c, s, lost, s.whole() && s.clean >= o.horizon && o.restores[id]})
	}
	return nil
}

// run returns the parts of the lost spans that it has repaired. Each part has one source that decides, its base.
func (p *spanRepair) run(ctx context.Context, lost []span) (repaired []span, err error) {
	for _, base := range p.sources {
		if !base.mayDecide {
			continue
		}
		parts := without(without(lost, repaired), base.lost)
		if err := p.findLarge(parts); err != nil {
			return nil, err
		}
		if err := p.repairBy(ctx, base, without(parts, p.large)); err != nil {
			return nil, fmt.Errorf("repair damaged records: %w", err)
		}
		if len(parts) > 0 {
			repaired, p.clean = append(repaired, parts...), min(p.clean, base.state.clean)
		}
	}
	return union(without(repaired, p.large)), nil
}

// findLarge notes the large collections that are left in spans. Any of their pages may be lost.
func (p *spanRepair) findLarge(spans []span) error {
	for _, s := range spans {
		lower, upper := s.bounds()
		err := p.k.o.Store.ScanLeft(lower, upper, func(name, value []byte) bool {
			p.noteIfLarge(replica.Record{Key: name, Value: value})
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// noteIfLarge reports whether a record is the head of a large collection, whose token then stays lost.
func (p *spanRepair) noteIfLarge(r replica.Record) bool {
	isLarge := vclock.IsPaged(r.Value)
	if t := paddedToken(r.Key); isLarge {
		p.large = append(p.large, span{t, t + 1})
	}
	return isLarge
}

// repairBy repairs the tokens of spans in which a source has other records than are left here.
func (p *spanRepair) repairBy(ctx context.Context, base *spanSource, spans []span) error {
	if err := p.repairTokens(ctx, base, within(p.values, spans)); err != nil {
		return err
	}
	spans = without(spans, p.values)
	others := slices.DeleteFunc(slices.Clone(p.sources), func(s *spanSource) bool { return s == base })
	for _, s := range append([]*spanSource{base}, others...) {
		differing, err := s.mayDiffer(ctx, without(spans, s.lost))
		if err != nil {
			return err
		}
		err = s.eachList(ctx, differing, func(l listing) error {
			if s != base { // what it lacks says nothing
				l.spans = spansOfEntries(l.entries)
			}
			left, err := p.k.listLeft(l)
			if err != nil {
				return err
			}
			onlyLeft, onlyListed := diff(left, l.entries)
			return p.repairTokens(ctx, base, spansOfEntries(slices.Concat(onlyLeft, onlyListed)))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// mayDiffer leaves out the parts of spans whose sums are equal here and at the source.
func (s *spanSource) mayDiffer(ctx context.Context, spans []span) ([]span, error) {
	if s.state.unreliable() != nil {
		return union(spans), nil
	}
	empty, differing, err := s.differencesIn(ctx, spans)
	return union(slices.Concat(empty, differing)), err
}

// repairTokens repairs spans of a few tokens each.
func (p *spanRepair) repairTokens(ctx context.Context, base *spanSource, tokens []span) error {
	for batch := range slices.Chunk(tokens, tokensAtOnce) {
		listed, err := base.listAll(ctx, batch)
		if err != nil {
			return err
		}
		later, err := p.fetchLater(ctx, base, batch, listed)
		if err != nil {
			return err
		}
		if err := p.storeMerged(ctx, base, batch, listed, later); err != nil {
			return err
		}
	}
	return nil
}

// laterRecords has, by key, what the other sources have from after the horizon and the base does not have.
type laterRecords map[string]*vclock.Object

// fetchLater fetches the laterRecords of spans. listed are the records of the base.
func (p *spanRepair) fetchLater(ctx context.Context, base *spanSource, spans []span, listed []entry) (laterRecords, error) {
	later := laterRecords{}
	for _, s := range p.sources {
		if s == base {
			continue
		}
		theirs, err := s.listAll(ctx, without(spans, s.lost))
		if err != nil {
			return nil, err
		}
		_, wanted := diff(listed, theirs)
		err = s.fetchPages(ctx, wanted, func(records []replica.Record) error {
			for _, r := range records {
				if err := later.add(r, base); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return later, nil
}

// add merges the part of a record that is from after the base's horizon.
func (l laterRecords) add(r replica.Record, base *spanSource) error {
	o := new(vclock.Object)
	if err := o.Decode(r.Value); err != nil || o.Time() <= base.replaceUpTo {
		return err
	}
	if o.Term == 0 && !o.Paged() { // a strict record is one value, however old its event is
		if err := o.Decode(replica.Since(r.Value, base.replaceUpTo)); err != nil || o.Empty() {
			return err
		}
	}
	l[string(r.Key)] = merged(l[string(r.Key)], o)
	return nil
}

// merged returns the merge of two objects, of which a may be nil. If one is a large collection, it returns that.
func merged(a, b *vclock.Object) *vclock.Object {
	switch {
	case a == nil || b.Paged():
		return b
	case a.Paged():
		return a
	}
	both := new(vclock.Object)
	vclock.Merge(both, a, b)
	return both
}

// storeMerged stores each key of spans with one write. Keys that no source has yield up to the horizon.
func (p *spanRepair) storeMerged(ctx context.Context, base *spanSource, spans []span, listed []entry, later laterRecords) error {
	var known []replica.Record // without values
	store := func(records []replica.Record) error {
		for _, r := range records {
			known = append(known, replica.Record{Key: bytes.Clone(r.Key)})
		}
		return base.store(ctx, slices.DeleteFunc(records, p.noteIfLarge), nil)
	}
	err := base.fetchPages(ctx, listed, func(records []replica.Record) error {
		for i, r := range records {
			if other := later[string(r.Key)]; other != nil {
				o := new(vclock.Object)
				if err := o.Decode(r.Value); err != nil {
					return err
				}
				records[i].Value = merged(other, o).Append(nil)
			}
		}
		return store(records)
	})
	if err != nil {
		return err
	}
	for _, r := range known {
		delete(later, string(r.Key))
	}
	var rest []replica.Record
	for name, o := range later {
		rest = append(rest, replica.Record{Key: []byte(name), Value: o.Append(nil)})
	}
	if err := store(sortedByKey(rest)); err != nil {
		return err
	}
	sortedByKey(known)
	for _, s := range spans {
		lower, upper := s.bounds()
		if err := base.replaceMissingKeys(known, lower, upper); err != nil {
			return err
		}
	}
	return nil
}

// sortedByKey sorts records in place.
func sortedByKey(records []replica.Record) []replica.Record {
	slices.SortFunc(records, func(a, b replica.Record) int { return bytes.Compare(a.Key, b.Key) })
	return records
}

// listAll returns the other copy's list of spans, which must be in order.
func (c *pair) listAll(ctx context.Context, spans []span) (all []entry, err error) {
	err = c.eachList(ctx, spans, func(l listing) error {
		all = append(all, l.entries...)
		return nil
	})
	return all, err
}

// spansOfEntries returns the tokens of entries, in order.
func spansOfEntries(entries []entry) []span {
	spans := make([]span, len(entries))
	for i, e := range entries {
		spans[i] = span{e.token, e.token + 1}
	}
	return union(spans)
}
