package values

import (
	"cmp"
	"slices"

	"kvstore/storage/vary"
)

const (
	// SparseShare says when a table is sparse: the values between its bounds are more than so many times its own. So
	// no more tables than this that are not sparse overlap one key.
	SparseShare = 32
	// A sweep is due when sparse tables have sortFrom in SparseShare of all values. What it writes is then far from
	// sparse. It takes at most twice as much, because their space returns only at its end.
	sortFrom = 4
	// sweptTo is the obsolete share that a sweep for garbage leaves.
	sweptTo = 1.0 / 8
	// worthFreeing is the share of all value tables that a sweep for space has to free. A table is chosen for values
	// that range deletions have dropped if they are this share of it.
	worthFreeing = 1.0 / 32
	// treeShare bounds the size of the tree, which a sweep rewrites, in sizes of the chosen tables.
	treeShare = 2
)

func sparseShare() int64 { return int64(vary.SparseShare.Or(SparseShare)) }

// IsSparse reports whether a table with so many live bytes is sparse among the bytes between its bounds.
func IsSparse(live, among int64) bool { return live*sparseShare() < among }

// SweepOptions are the parameters of Sweep.
type SweepOptions struct {
	Options
	// Sorts says that reads in the order of keys are worth another write of each value. Otherwise only Dropped values
	// cause a sweep, and other garbage is left to collections.
	Sorts bool
	// Tree is the size of the levels, and Room the disk space that the new tables may take.
	Tree, Room int64
}

// Sweep returns the tables whose values a sweep should move, or nil if none is due.
func (files Files) Sweep(o SweepOptions) (chosen []int) {
	var all, sum total
	for _, f := range files {
		all.add(f)
	}
	frees := o.Sorts && files.Lag(o.Options) > 0
	if !frees && !all.isWorthSweeping(all, o) || slices.ContainsFunc(files, File.isLeftover) {
		return nil
	}
	surplus := int64(0)
	if frees {
		surplus = all.garbage - int64(sweptTo*float64(all.size))
	}
	for _, i := range files.mostObsoleteFirst() {
		f := files[i]
		isWanted := sum.garbage < surplus && f.Obsolete() > sweptTo
		if f.Sparse {
			isWanted = sum.sparse*sparseShare() < 2*sortFrom*all.live
		}
		isWanted = isWanted || float64(f.Dropped) >= worthFreeing*float64(f.Bytes)
		if fits := sum.size-sum.garbage+f.rest() <= o.Room; isWanted && fits && f.mayMove() {
			chosen = append(chosen, i)
			sum.add(f)
		}
	}
	isDue := sum.isWorthSweeping(all, o) || frees && float64(sum.garbage) >= worthFreeing*float64(all.size)
	if !isDue || o.Tree > treeShare*sum.size {
		return nil
	}
	return chosen
}

// mayMove is false for a holed table, whose marks and Refs belong together.
func (f File) mayMove() bool { return !f.Busy && !f.Holed }

func (files Files) mostObsoleteFirst() []int {
	order := make([]int, len(files))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(files[b].Obsolete(), files[a].Obsolete()) })
	return order
}

// total adds files up. live and sparse count values before compression, and the others bytes of the files.
type total struct{ size, garbage, dropped, live, sparse int64 }

func (t *total) add(f File) {
	t.size, t.garbage, t.live = t.size+f.Size, t.garbage+f.Garbage(), t.live+f.Live
	t.dropped += int64(float64(f.Size) * float64(f.Dropped) / float64(max(f.Bytes, 1)))
	if f.Sparse {
		t.sparse += f.Live
	}
}

// isWorthSweeping reports whether these files are a large enough part of all for their order, or for dropped values.
func (t total) isWorthSweeping(all total, o SweepOptions) bool {
	if o.Sorts && t.sparse > 0 && t.sparse*sparseShare() >= sortFrom*all.live {
		return true
	}
	return t.dropped > o.Small && float64(t.dropped) >= worthFreeing*float64(all.size)
}
