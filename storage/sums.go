package storage

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"

	"kvstore/storage/internal/sum"
	"kvstore/storage/sstable"
	"kvstore/storage/tally"
)

const (
	// SumShift is the number of bits by which a token is shifted right to get its leaf, the unit of
	// sums.
	SumShift = sum.Shift
	// SumLeaves is the number of leaves of the token space.
	SumLeaves = sum.Count
)

// sums holds the XOR of the records in each leaf (package sum): the sums of the tables, as in the
// manifest, and the changes by each memtable. The sums need no writes of their own: log records
// carry the changes, and the edit of a flush carries those of its memtable. All fields are guarded
// by DB.mu, except present.
type sums struct {
	// flushed holds the sums of the records in tables.
	flushed sum.Leaves
	// tallies is the same for the tallies.
	tallies tally.Table
	// isDated says that the manifest has a calendar. Only the tree holds its rows.
	isDated bool
	// layers holds the changes that are not in flushed, one layer for each memtable, the active one
	// last. A page of a layer may move to flushed at any time; the total stays the same.
	layers []*sumLayer
	// exact is the set of leaves whose sums are known to match their records.
	exact sum.Set
	// present is nil until the first call of LeafSum.
	present atomic.Pointer[presentSums]
	// rangeDeletions counts the range deletions.
	rangeDeletions uint64
	// ingests counts the ingested tables of each page, and its corrections, which a concurrent rebuild must not repeat.
	ingests [sum.Pages]uint64
}

// sumLayer holds the changes of the sums by the operations of one memtable.
type sumLayer struct {
	delta   sum.Leaves
	tallies tally.Table
	// recent holds the last changes, which are not in delta yet. Leaves are far apart in memory.
	// Applying many changes together lets the cache misses overlap, instead of one wait for each
	// write.
	recent [256]sumChange
	n      int
	// recentTallies is the same for tallies: a list of changes.
	recentTallies []byte
	// exact and inexact are the leaves that became exact or inexact.
	exact, inexact sum.Set
	// corrected reports that delta or exact has a change that a replay of the log does not restore.
	corrected bool
}

type sumChange struct {
	delta uint64
	leaf  uint32
}

// add is the layer's part of sums.add.
func (m *sumLayer) add(leaf uint32, delta uint64) {
	m.recent[m.n] = sumChange{delta, leaf}
	if m.n++; m.n == len(m.recent) {
		m.applyRecent()
	}
}

// tally adds a valid list of changes of the tallies. The caller holds DB.mu.
func (m *sumLayer) tally(changes []byte) {
	const most = 8 << 10
	if m.recentTallies = append(m.recentTallies, changes...); len(m.recentTallies) > most {
		m.applyRecent()
	}
}

// applyRecent applies the recent changes. The caller holds DB.mu.
func (m *sumLayer) applyRecent() {
	for _, c := range m.recent[:m.n] {
		m.delta.Xor(c.leaf, c.delta)
	}
	m.tallies.Apply(m.recentTallies)
	m.n, m.recentTallies = 0, m.recentTallies[:0]
}

// AppendSums appends the sums of the leaves from lo up to and excluding hi to dst. Each sum covers
// the visible records at some moment during the call.
func (d *DB) AppendSums(dst []uint64, lo, hi uint32) []uint64 {
	lo, hi = min(lo, SumLeaves), min(hi, SumLeaves)
	dst = slices.Grow(dst, int(max(lo, hi)-lo))
	for lo < hi {
		n := min(hi-lo, sum.PageLeaves-lo%sum.PageLeaves)
		end := len(dst) + int(n)
		d.currentSums(dst[len(dst):end], lo)
		dst = dst[:end]
		lo += n
	}
	return dst
}

// Sum returns the XOR of the sums of the leaves from lo up to and excluding hi.
func (d *DB) Sum(lo, hi uint32) uint64 {
	var part [sum.PageLeaves]uint64
	total := uint64(0)
	for lo, hi = min(lo, SumLeaves), min(hi, SumLeaves); lo < hi; {
		n := min(hi-lo, sum.PageLeaves-lo%sum.PageLeaves)
		if n == sum.PageLeaves {
			total ^= d.currentTotal(int(lo / sum.PageLeaves))
			lo += n
			continue
		}
		d.currentSums(part[:n], lo)
		for _, x := range part[:n] {
			total ^= x
		}
		lo += n
	}
	return total
}

// currentTotal returns the XOR of the sums of a page's leaves.
func (d *DB) currentTotal(page int) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	total := d.sums.flushed.Total(page)
	for _, m := range d.sums.layers {
		m.applyRecent()
		total ^= m.delta.Total(page)
	}
	return total
}

// currentSums fills dst with the sums of the leaves from lo on. They must be in one page.
func (d *DB) currentSums(dst []uint64, lo uint32) {
	clear(dst)
	d.mu.Lock()
	d.sums.xorInto(dst, lo)
	d.mu.Unlock()
}

// xorInto adds the sums of the leaves from lo on to dst. They must be in one page.
func (s *sums) xorInto(dst []uint64, lo uint32) {
	s.flushed.XorInto(dst, lo)
	for _, m := range s.layers {
		m.applyRecent()
		m.delta.XorInto(dst, lo)
	}
}

// SumsExact reports whether the sums of the leaves from lo up to and excluding hi match the visible
// records. They match if every operation on their keys included its change. They do not match in a
// store from before there were sums, after a loss of data, and where DropRange deleted a part of a
// leaf. RebuildSums, or a DropRange of the whole leaf, makes them exact again.
func (d *DB) SumsExact(lo, hi uint32) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sums.exact.Has(sum.Range{Lo: lo, Hi: min(hi, SumLeaves)})
}

// DoubtSum follows a write whose change of the sum may be wrong, because the caller could not read the record that it replaces. The
// leaves of the token's page become inexact. That is durable after the next flush of the memtable.
func (d *DB) DoubtSum(token uint64) {
	page := uint32(token>>SumShift) / sum.PageLeaves
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.sums.ingests[page]++
		d.sums.mark(d.active.sums, sum.Range{Lo: page * sum.PageLeaves, Hi: (page + 1) * sum.PageLeaves}, false)
	}
}

// RebuildSums makes the sums of the leaves from lo up to and excluding hi exact by scanning their
// records. hash returns the hash of a record. Writes may continue, but must pass their changes. The
// result is durable after the next flush of the memtable; a crash before that undoes it.
func (d *DB) RebuildSums(ctx context.Context, lo, hi uint32, hash func(key, value []byte) uint64) error {
	return d.rebuildSums(ctx, lo, hi, nil, hash)
}

// RebuildSumsFromHeads is RebuildSums for heads that contain the hash; see NewHeadIter.
func (d *DB) RebuildSumsFromHeads(ctx context.Context, lo, hi uint32, heads Heads, hash func(key, head []byte) uint64) error {
	return d.rebuildSums(ctx, lo, hi, &sstable.HeadScan{Heads: heads, OnDamage: d.noticeDamage}, hash)
}

func (d *DB) rebuildSums(ctx context.Context, lo, hi uint32, heads *sstable.HeadScan, hash func(key, value []byte) uint64) error {
	for lo, hi = min(lo, SumLeaves), min(hi, SumLeaves); lo < hi; {
		n := min(hi-lo, sum.PageLeaves-lo%sum.PageLeaves)
		done, err := d.rebuildPage(ctx, sum.Range{Lo: lo, Hi: lo + n}, heads, hash)
		if err != nil {
			return err
		}
		if done {
			lo += n
		}
	}
	return nil
}

// rebuildPage rebuilds the sums of leaves in one page. done is false if a range deletion or an Ingest
// happened meanwhile.
func (d *DB) rebuildPage(ctx context.Context, r sum.Range, heads *sstable.HeadScan, hash func(key, value []byte) uint64) (done bool, err error) {
	wrong := make([]uint64, r.Hi-r.Lo)
	s, drops := d.snapshotSums(wrong, r.Lo)
	defer s.Close()
	// In a range that lost records, the sums of the remaining ones are still useful: a comparison
	// with other replicas finds the missing ones.
	it, err := s.newIter(IterOptions{Lower: leafKey(r.Lo), Upper: leafKey(r.Hi), Left: true}, heads)
	if err != nil {
		return false, err
	}
	defer it.Close()
	it.omitsLost = true
	for ok := it.First(); ok; ok = it.Next() {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		if leaf, ok := sum.Leaf(it.Key()); ok {
			wrong[leaf-r.Lo] ^= hash(it.Key(), it.Value())
		}
	}
	if err := it.Err(); err != nil {
		return false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false, ErrClosed
	}
	if d.sums.upheavals(r.Lo) != drops {
		return false, nil
	}
	m := d.active.sums
	for i, delta := range wrong {
		if leaf := r.Lo + uint32(i); delta != 0 || !d.sums.exact.Has(sum.Range{Lo: leaf, Hi: leaf + 1}) {
			d.sums.spoilTally(m, int(leaf/tally.SlotLeaves), d.seq)
		}
		if delta != 0 {
			m.delta.Xor(r.Lo+uint32(i), delta)
			d.sums.ingests[r.Lo/sum.PageLeaves]++
		}
	}
	m.corrected = true
	d.sums.showLeaves(r)
	d.sums.mark(m, r, true)
	return true, nil
}

// snapshotSums returns a snapshot, and fills dst with the sums at exactly that moment. It also
// returns the number of earlier upheavals.
func (d *DB) snapshotSums(dst []uint64, lo uint32) (*Snapshot, uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sums.xorInto(dst, lo)
	return d.newSnapshot(), d.sums.upheavals(lo)
}

// upheavals counts the events in the page of a leaf that a rebuild cannot follow.
func (s *sums) upheavals(leaf uint32) uint64 {
	return s.rangeDeletions + s.ingests[leaf/sum.PageLeaves]
}

// leafOf returns the leaf of a user key. It panics for other keys.
func leafOf(key []byte) uint32 {
	leaf, ok := sum.Leaf(key)
	if !ok {
		panic(fmt.Sprintf("storage: the key %.16x is no user's and has no sum", key))
	}
	return leaf
}

// leafKey returns the lower bound of a leaf's keys.
func leafKey(leaf uint32) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(leaf)<<sum.Shift)
}

// mark records that leaves became exact or inexact.
func (s *sums) mark(m *sumLayer, r sum.Range, exact bool) {
	if exact {
		s.setExact(s.exact.With(r))
		m.exact, m.inexact = m.exact.With(r), m.inexact.Without(r)
	} else {
		s.setExact(s.exact.Without(r))
		m.exact, m.inexact = m.exact.Without(r), m.inexact.With(r)
	}
}

// deleteRange sets the sums of all leaves within a deleted range to zero, by changes in m. A leaf
// that is only partly in the range becomes inexact. A replay of the log has the same effect.
func (s *sums) deleteRange(m *sumLayer, lo, hi []byte, seq uint64) {
	s.rangeDeletions++
	whole, ends := sum.Covered(lo, hi)
	s.deleteTallies(m, whole, sum.Touched(lo, hi), seq)
	var part [sum.PageLeaves]uint64
	for at := whole.Lo; at < whole.Hi; {
		n := min(whole.Hi-at, sum.PageLeaves-at%sum.PageLeaves)
		clear(part[:n])
		s.xorInto(part[:n], at)
		for i, x := range part[:n] {
			if x != 0 {
				m.delta.Xor(at+uint32(i), x)
			}
		}
		at += n
	}
	s.showLeaves(whole)
	if !s.exact.Has(whole) {
		s.mark(m, whole, true)
	}
	for _, r := range ends {
		if r.Lo < r.Hi {
			s.mark(m, r, false)
		}
	}
}

// markInexact marks leaves that lost records as inexact. It overrides layers that are not flushed
// yet.
func (s *sums) markInexact(r sum.Range) {
	s.setExact(s.exact.Without(r))
	for _, m := range s.layers {
		m.exact = m.exact.Without(r)
	}
}
