package merkle

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// pair compares and repairs this node's copy of a partition and that of another replica.
type pair struct {
	k *Keeper
	p ring.Partition
	// own and edition are the editions of this copy and of the other one at the comparison. If one
	// of them has changed, no records are exchanged.
	own, edition uint32
	peer         ring.NodeID
	// deathHorizon is the horizon at which dead records count as absent on both sides.
	deathHorizon hlc.Timestamp
	// replaceUpTo is the horizon up to which this copy is not trusted, or 0. Older data here is
	// replaced by the other copy's, not merged with it.
	replaceUpTo hlc.Timestamp
	// contest evicts the keys in which this copy may know better than the other. It may be nil.
	contest *contest
	// replaceMissing makes data up to replaceUpTo yield even if the other copy has no record of the
	// key, because it may be salvaged from below lost records.
	replaceMissing bool
	tally          *Tally
	// skipRecheck skips the wait for writes in progress. Extra records are merged without harm.
	skipRecheck bool
	// confirm, unless nil, may end the comparison after that wait.
	confirm func() error
	// isCopy says that the records go to a new or emptied copy. It lacks them by design, so Metrics.Differing omits them.
	isCopy bool
	// has is stamp.has of this copy's records. restoresLogged says that the other copy is one of the restorers, so this one
	// waits for its log in place of leaving records out.
	has            uint64
	restoresLogged bool
	// skipPaged makes fetch leave out large collections.
	skipPaged bool
	// oneWay makes the exchange one-way: it only sends records, and of these only data from later
	// than sendAfter.
	oneWay    bool
	sendAfter hlc.Timestamp
	moved     func(keys int, bytes int64) // called with the number and size of copied records, unless nil
	reached   func(leaf uint32)           // called with the leaf up to which a pull has come, unless nil
	passed    func(leaves uint32)         // called with the number of further leaves that copyRange has passed, unless nil
	limit     *pace.Limit                 // nil for that of repair

	differing map[uint32]bool // leaves with different records
	sentFrom  hlc.Timestamp   // the earliest time of the strict records that the other copy has lacked, or 0
	skipped   bool            // records were skipped
	onlySums  bool            // some sums differ although the visible records do not
}

const (
	// splitAbove is the greatest number of records that are listed at once. Larger spans, whose
	// keys share a hash tag, are first divided by sums.
	splitAbove = 1024
	// splitInto is the number of parts of a division. Up to a quarter of a million records, each
	// part is then small enough to be listed.
	splitInto = 256
	// spansAtOnce is the number of spans in one request for lists.
	spansAtOnce = 64
)

// newPair returns a pair of this node's present copy and that of a node with the given state.
func (k *Keeper) newPair(n ring.Partition, id ring.NodeID, s state) pair {
	return pair{k: k, p: n, own: k.partitionState(n).edition, peer: id, edition: s.edition, has: k.hasUpTo(n), tally: new(Tally)}
}

// newCopyPair is newPair for a move or a fill.
func (k *Keeper) newCopyPair(n ring.Partition, id ring.NodeID, s state) pair {
	c := k.newPair(n, id, s)
	c.isCopy, c.skipRecheck, c.limit = true, true, k.moveLimit
	return c
}

// records returns the head of a request for records.
func (c *pair) records(op byte) []byte { return binary.BigEndian.AppendUint32([]byte{op}, c.edition) }

// ask sends a request to the other replica, at the pace.
func (c *pair) ask(ctx context.Context, body []byte) (*reader, error) {
	answer, err := c.k.askAt(ctx, cmp.Or(c.limit, c.k.repairLimit), c.peer, body, c.tally)
	return &reader{codec.NewReader(answer)}, err
}

// ask sends a request at the pace of repair, and counts its bytes.
func (k *Keeper) ask(ctx context.Context, to ring.NodeID, body []byte, t *Tally) ([]byte, error) {
	return k.askAt(ctx, k.repairLimit, to, body, t)
}

// askAt sends a request at a given pace.
func (k *Keeper) askAt(ctx context.Context, limit *pace.Limit, to ring.NodeID, body []byte, t *Tally) ([]byte, error) {
	answer, err := k.askNow(ctx, limit, to, body, t)
	if limit == k.moveLimit { // comparisons do not rest here, because votes may wait for them
		k.o.Pacer.Exchanged(ctx)
	}
	if err == nil && limit.Take(ctx, len(body)+len(answer)) != nil {
		return nil, ctx.Err()
	}
	return answer, err
}

// askNow sends a request without a pause, because client requests may wait for it.
func (k *Keeper) askNow(ctx context.Context, limit *pace.Limit, to ring.NodeID, body []byte, t *Tally) ([]byte, error) {
	asking, cancel := context.WithTimeout(ctx, askWithin+time.Duration(len(body)>>20)*time.Second)
	defer cancel()
	answer, err := k.send(asking, to, body)
	moved := len(body) + len(answer)
	k.Metrics.Moved.Add(uint64(moved))
	t.Moved += int64(moved)
	if err != nil && !errors.Is(err, ErrRefused) {
		limit.Failed()
	}
	return answer, err
}

// repair finds the differences in a range and exchanges them. When it returns nil, each of the two
// copies has everything that the other had at the start of the call.
func (c *pair) repair(ctx context.Context, l leafRange) error {
	leaves, err := c.findDifferences(ctx, []leafRange{l})
	if err != nil || len(leaves) == 0 {
		return err
	}
	// Writes in progress arrive during the pause.
	if !c.skipRecheck {
		if !work.Sleep(ctx.Done(), c.k.o.Recheck) {
			return ctx.Err()
		}
		if leaves, err = c.recheck(ctx, leaves); err != nil || len(leaves) == 0 {
			return err
		}
	}
	if c.confirm != nil {
		if err := c.confirm(); err != nil {
			return err
		}
	}
	c.differing = make(map[uint32]bool)
	if err := c.exchangeLeaves(ctx, leaves); err != nil {
		return err
	}
	if c.oneWay {
		return nil
	}
	return c.rebuildSums(ctx, leaves)
}

// rebuildSums requests a recomputation of the sums of leaves that differ although their records do
// not. That happens after a damaged record was replaced, because the engine did not know its old
// sum.
func (c *pair) rebuildSums(ctx context.Context, leaves []uint32) error {
	leaves = slices.DeleteFunc(slices.Clone(leaves), func(l uint32) bool { return c.differing[l] })
	if c.skipped || len(leaves) == 0 {
		return nil
	}
	leaves, err := c.recheck(ctx, leaves)
	if err != nil {
		return err
	}
	c.onlySums = len(leaves) > 0
	for _, r := range runs(leaves) {
		c.k.markInexact(r)
		if _, err := c.ask(ctx, appendLeaves([]byte{opRebuild}, r)); err != nil {
			return err
		}
	}
	return nil
}

// findDifferences returns the leaves whose sums differ. It descends from the root through the
// branches that differ.
func (c *pair) findDifferences(ctx context.Context, ranges []leafRange) (leaves []uint32, err error) {
	for len(ranges) > 0 {
		n := min(len(ranges), maxAsked/fanOut)
		batch := ranges[:n]
		ranges = slices.Clone(ranges[n:])
		body := []byte{opSums}
		for _, r := range batch {
			count, _ := r.parts()
			body = binary.BigEndian.AppendUint16(appendLeaves(body, r), uint16(count))
		}
		m, err := c.ask(ctx, body)
		if err != nil {
			return nil, err
		}
		for _, r := range batch {
			count, each := r.parts()
			own := c.k.partSums(r, count)
			for i := range count {
				sub := leafRange{r.lo + i*each, r.lo + (i+1)*each}
				switch theirs := m.Uint64(); {
				case m.Failed():
					return nil, errMalformed
				case theirs == own[i]:
				case each == 1:
					leaves = append(leaves, sub.lo)
				default:
					ranges = append(ranges, sub)
				}
			}
		}
	}
	slices.Sort(leaves)
	return leaves, nil
}

// recheck compares the sums of leaves again.
func (c *pair) recheck(ctx context.Context, leaves []uint32) (still []uint32, err error) {
	for batch := range slices.Chunk(leaves, maxAsked) {
		body := []byte{opSums}
		for _, r := range runs(batch) {
			body = binary.BigEndian.AppendUint16(appendLeaves(body, r), uint16(min(r.hi-r.lo, 1<<15)))
		}
		m, err := c.ask(ctx, body)
		if err != nil {
			return nil, err
		}
		for _, l := range batch {
			if m.Uint64() != c.k.o.Store.Sum(l, l+1) {
				still = append(still, l)
			}
		}
		if m.Failed() {
			return nil, errMalformed
		}
	}
	return still, nil
}

// exchangeLeaves exchanges the records of leaves that differ.
func (c *pair) exchangeLeaves(ctx context.Context, leaves []uint32) error {
	var small []span
	for _, r := range runs(leaves) {
		n, err := c.countUpTo(r.tokens(), 1)
		if err != nil {
			return err
		}
		if n == 0 && c.oneWay {
			continue
		}
		if n == 0 { // nothing to compare with: this node was emptied, most likely
			if err := c.pull(ctx, r.tokens()); err != nil {
				return err
			}
			continue
		}
		for l := r.lo; l < r.hi; l++ {
			if small, err = c.divide(ctx, small, leafRange{l, l + 1}.tokens()); err != nil {
				return err
			}
			if len(small) >= spansAtOnce {
				if err := c.exchange(ctx, small); err != nil {
					return err
				}
				small = small[:0]
			}
		}
	}
	return c.exchange(ctx, small)
}

// countUpTo counts the records of a span, up to limit.
func (c *pair) countUpTo(s span, limit int) (n int, err error) {
	_, err = c.k.walkSums(s, nil, c.deathHorizon, func(ring.Token, []byte, uint64) bool {
		n++
		return n < limit
	})
	return n, err
}

// divide appends s to spans. If s has too many records, it appends only the parts whose sums
// differ.
func (c *pair) divide(ctx context.Context, spans []span, s span) ([]span, error) {
	n, err := c.countUpTo(s, splitAbove+1)
	if err != nil {
		return spans, err
	}
	pieces := s.split(splitInto)
	if n <= splitAbove || len(pieces) == 1 {
		return append(spans, s), nil
	}
	body := binary.BigEndian.AppendUint64(c.records(opSplit), uint64(c.deathHorizon))
	body = binary.BigEndian.AppendUint16(appendSpan(body, s), splitInto)
	m, err := c.ask(ctx, body)
	if err != nil {
		return spans, err
	}
	own, err := c.k.sums(s, splitInto, c.deathHorizon)
	if err != nil {
		return spans, err
	}
	for i, sum := range own {
		if m.Uint64() == sum {
			continue
		}
		if spans, err = c.divide(ctx, spans, pieces[i]); err != nil {
			return spans, err
		}
	}
	return spans, m.err()
}

func (c *pair) count(compared, differing int) {
	c.tally.Keys += int64(compared)
	c.tally.Differing += int64(differing)
	if !c.isCopy {
		c.k.Metrics.Differing.Add(uint64(differing))
	}
}

// listing is a page of the other copy's list of some spans.
type listing struct {
	spans      []span
	from, next []byte // the keys that bound the page; empty for no bound
	entries    []entry
	hidden     bool // records were skipped
}

// eachList calls fn with the pages of the other copy's list of spans, which must be in order.
func (c *pair) eachList(ctx context.Context, spans []span, fn func(listing) error) error {
	for batch := range slices.Chunk(spans, splitAbove) {
		for l := (listing{spans: batch}); ; l.from = l.next {
			if err := c.askList(ctx, &l, maxList); err != nil {
				return err
			}
			if err := fn(l); err != nil {
				return err
			}
			if len(l.next) == 0 {
				break
			}
		}
	}
	return nil
}

// askList requests a page of at most limit records, from l.from on.
func (c *pair) askList(ctx context.Context, l *listing, limit int) error {
	body := binary.BigEndian.AppendUint64(c.records(opList), uint64(c.deathHorizon))
	body = appendBytes(binary.BigEndian.AppendUint32(body, uint32(limit)), l.from)
	for _, s := range l.spans {
		body = appendSpan(body, s)
	}
	m, err := c.ask(ctx, body)
	if err != nil {
		return err
	}
	l.hidden, l.next, l.entries = m.Byte()&flagHidden != 0, m.Bytes(), m.entries()
	if m.Failed() || len(l.next) > 0 && bytes.Compare(l.next, l.from) <= 0 {
		return errMalformed
	}
	return nil
}

// exchange compares the records of spans one by one, and sends the differences in both directions.
func (c *pair) exchange(ctx context.Context, spans []span) error {
	return c.eachList(ctx, spans, func(l listing) error {
		mine, _, hidden, err := c.k.list(ctx, l.spans, l.from, l.next, c.deathHorizon, math.MaxInt)
		if err != nil {
			return err
		}
		c.skipped = c.skipped || hidden || l.hidden
		if err := cmp.Or(c.limit, c.k.repairLimit).Take(ctx, 16*len(mine)); err != nil {
			return err
		}
		return c.exchangeRecords(ctx, mine, l.entries)
	})
}

// exchangeRecords fetches the records that only the other replica has, and sends those that only
// this one has. The fetch comes first, so that merged records are sent.
func (c *pair) exchangeRecords(ctx context.Context, mine, theirs []entry) error {
	onlyMine, onlyTheirs := diff(mine, theirs)
	c.count(0, max(len(onlyMine), len(onlyTheirs)))
	for _, e := range onlyMine {
		c.differing[leafOf(e.token)] = true
	}
	has := make(map[entry]bool, len(onlyTheirs))
	for _, e := range onlyTheirs {
		c.differing[leafOf(e.token)] = true
		has[e] = true
	}
	if !c.oneWay {
		if err := c.fetch(ctx, onlyTheirs); err != nil {
			return err
		}
	}
	return c.send(ctx, onlyMine, has)
}

// fetch fetches records and merges them.
func (c *pair) fetch(ctx context.Context, wanted []entry) error {
	return c.fetchPages(ctx, wanted, func(records []replica.Record) error {
		if c.skipPaged {
			records = slices.DeleteFunc(records, func(r replica.Record) bool { return vclock.IsPaged(r.Value) })
		}
		if err := c.store(ctx, records, nil); err != nil {
			return err
		}
		return c.pullElements(ctx, records)
	})
}

// fetchPages fetches records, and calls fn with each page of them.
func (c *pair) fetchPages(ctx context.Context, wanted []entry, fn func([]replica.Record) error) error {
	for len(wanted) > 0 {
		n := min(len(wanted), maxList)
		body := c.records(opFetch)
		for _, e := range wanted[:n] {
			body = appendEntry(body, e)
		}
		m, isLeftOut, err := c.askRecords(ctx, body, false)
		if err != nil {
			return err
		}
		done := int(m.Uint32())
		c.reportMoved(done, len(m.Rest()))
		records := c.k.takenRecords(m, isLeftOut)
		if m.Failed() || done < 1 || done > n {
			return errMalformed
		}
		if err := fn(records); err != nil {
			return err
		}
		wanted = wanted[done:]
	}
	return nil
}

// reportMoved reports copied records to moved.
func (c *pair) reportMoved(records int, bytes int) {
	if c.moved != nil {
		c.moved(records, int64(bytes))
	}
}

// recordsOf returns all records of a token.
func (k *Keeper) recordsOf(t ring.Token) (out []sumRecord, err error) {
	_, err = k.walk(span{t, t + 1}, nil, 0, func(_ ring.Token, name, value []byte) bool {
		out = append(out, sumRecord{replica.Sum(name, value), bytes.Clone(name), pieces.Clone(value)})
		return true
	})
	return out, err
}
