package merkle

import (
	"bytes"
	"context"
	"slices"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// A section is what a partition of the default ring has of the leaves. Decisions that cost a read or a copy of
// all data in a range are made for each section. So their cost does not grow when there are fewer partitions.
const sectionLeaves = Leaves / ring.DefaultPartitions

// sectionEnd returns the first leaf behind the section of a leaf.
func sectionEnd(leaf uint32) uint32 { return (leaf/sectionLeaves + 1) * sectionLeaves }

// sections divides the leaves of a partition, or a range of whole sections.
func (r leafRange) sections() (out []leafRange) {
	for lo := r.lo; lo < r.hi; lo += sectionLeaves {
		out = append(out, leafRange{lo, min(lo+sectionLeaves, r.hi)})
	}
	return out
}

// sections returns the range of the sections that a span touches.
func (s span) sections() leafRange {
	return leafRange{sectionEnd(leafOf(s.lo)) - sectionLeaves, sectionEnd(leafOf(s.hi - 1))}
}

// inexactSections returns the sections of a range whose sums are not exact. Adjacent ones are joined.
func (k *Keeper) inexactSections(l leafRange) []leafRange {
	if k.o.Store.Exact(l.lo, l.hi) {
		return nil
	}
	inexact := slices.DeleteFunc(l.sections(), func(s leafRange) bool { return k.o.Store.Exact(s.lo, s.hi) })
	return joinAcrossEmpty(inexact, func(uint32) bool { return false })
}

// makeExact sums the records of the sections of a range again whose sums are not exact.
func (k *Keeper) makeExact(ctx context.Context, l leafRange) error {
	for _, s := range k.inexactSections(l) {
		if err := k.o.Store.Rebuild(ctx, s.lo, s.hi); err != nil {
			return err
		}
		k.Metrics.Rebuilt.Add(uint64(s.hi - s.lo))
	}
	return nil
}

// stretchesOf combines leaves that differ, which must be sorted, to ranges that are each worth a request. A
// section that is mostly missing is one range. nothing reports whether a leaf is empty here.
func stretchesOf(differing []uint32, nothing func(leaf uint32) bool) (all []leafRange) {
	for len(differing) > 0 {
		n, _ := slices.BinarySearch(differing, sectionEnd(differing[0]))
		stretches := joinAcrossEmpty(runs(differing[:n]), nothing)
		if len(stretches) > fewStretches && isMostlyMissing(differing[:n], nothing) {
			stretches = []leafRange{{differing[0], differing[n-1] + 1}}
		}
		all, differing = append(all, stretches...), differing[n:]
	}
	return joinAcrossEmpty(all, nothing)
}

// fewStretches is the number of stretches of a section that are always pulled one by one.
const fewStretches = 4

// isMostlyMissing reports whether the leaves that differ and are empty here are many beside the equal ones
// between them. Those then hold only what clients have just written, and are not worth a request each to skip.
func isMostlyMissing(differing []uint32, nothing func(leaf uint32) bool) bool {
	missing, equal := 0, 0
	for i, leaf := range differing {
		if nothing(leaf) {
			missing++
		}
		for between := leaf + 1; i+1 < len(differing) && between < differing[i+1]; between++ {
			if !nothing(between) {
				equal++
			}
		}
	}
	return missing >= bulkLeaves && 4*missing >= equal
}

// differences returns the stretches of adjacent ranges in which the copies differ, and which of their leaves are empty here.
func (c *pair) differences(ctx context.Context, ranges []leafRange) (stretches []leafRange, nothing func(leaf uint32) bool, err error) {
	leaves, err := c.findDifferences(ctx, ranges)
	if err != nil {
		return nil, nil, err
	}
	lo := ranges[0].lo
	own := c.k.o.Store.AppendSums(nil, lo, ranges[len(ranges)-1].hi)
	nothing = func(leaf uint32) bool { return own[leaf-lo] == 0 }
	return stretchesOf(leaves, nothing), nothing, nil
}

// differencesIn returns the parts of lost spans in which what is left of this copy may differ from the other one,
// whose sums must be reliable. Of empty nothing is left. A block of a small table has few records, which may lie all
// over a partition.
func (c *pair) differencesIn(ctx context.Context, lost []span) (empty, differing []span, err error) {
	for _, s := range lost {
		if leafOf(s.hi-1)-leafOf(s.lo) < bulkLeaves {
			differing = append(differing, s)
			continue
		}
		if err := c.k.makeExact(ctx, s.sections()); err != nil {
			return nil, nil, err
		}
		stretches, nothing, err := c.differences(ctx, s.sections().sections())
		if err != nil {
			return nil, nil, err
		}
		for _, stretch := range stretches {
			t := stretch.tokens()
			switch part := (span{max(t.lo, s.lo), min(t.hi, s.hi)}); {
			case part.lo >= part.hi:
			case stretch.all(nothing):
				empty = append(empty, part)
			default:
				differing = append(differing, part)
			}
		}
	}
	return empty, differing, nil
}

// narrow fetches the records of lost spans in which this copy differs from the other one. It returns the parts that
// have to be pulled instead.
func (c *pair) narrow(ctx context.Context, lost []span) (parts []span, err error) {
	parts, differing, err := c.differencesIn(ctx, lost)
	if err != nil {
		return nil, err
	}
	err = c.eachList(ctx, union(differing), func(l listing) error {
		surplus, err := c.fetchLacking(ctx, l)
		parts = append(parts, spansOf(surplus)...)
		return err
	})
	return parts, err
}

// fetchLacking fetches the listed records that are not left here. It returns the tokens of which this copy has other
// records than those. Damage may have uncovered them, so a pull has to decide.
func (c *pair) fetchLacking(ctx context.Context, l listing) (surplus []ring.Token, err error) {
	mine, err := c.k.listLeft(l)
	if err != nil {
		return nil, err
	}
	onlyMine, onlyTheirs := diff(mine, l.entries)
	if err := c.fetch(ctx, onlyTheirs); err != nil || len(onlyMine) == 0 {
		return nil, err
	}
	mine, err = c.k.listLeft(l)
	onlyMine, _ = diff(mine, l.entries)
	for _, e := range onlyMine {
		surplus = append(surplus, e.token)
	}
	return surplus, err
}

// listLeft returns what damage has left here of the keys that a listing covers.
func (k *Keeper) listLeft(l listing) (left []entry, err error) {
	for _, s := range l.spans {
		lower, upper := s.bounds()
		if bytes.Compare(l.from, lower) > 0 {
			lower = l.from
		}
		if len(l.next) > 0 && bytes.Compare(l.next, upper) < 0 {
			upper = l.next
		}
		if err == nil && bytes.Compare(lower, upper) < 0 {
			err = k.o.Store.ScanLeft(lower, upper, func(name, value []byte) bool {
				left = append(left, entry{paddedToken(name), replica.Sum(name, value)})
				return true
			})
		}
	}
	return left, err
}
