package values

import (
	"bytes"
	"slices"
)

const (
	// tolerated is the obsolete share of all value tables from which collections begin. Under random overwrites
	// a collection then copies about two bytes for each one that it frees.
	tolerated = 1.0 / 6
	// overdue is the share from which collections go before merges, so that writers are delayed.
	overdue = 0.3
	// A neighbour joins a collection if its obsolete share is at least this part of that of the best table.
	nearlyAsGood = 0.75
	// MergeWidth is the number of small tables that are worth a merge. maxInputs bounds the memory of one.
	MergeWidth, maxInputs = 8, 16
)

// File describes a value table.
type File struct {
	Extent
	Size int64
	// Busy reports that the file is an input of a running job, or may not be one now. Its garbage causes no lag.
	Busy bool
	// Smallest and Largest are the bounds of its keys, and Sparse is the result of IsSparse.
	Smallest, Largest []byte
	Sparse            bool
	// Dropped is the part of Bytes that range deletions have made obsolete, as far as it is known.
	Dropped int64
	// Leftover says that a sweep has ended without emptying the file, because damage has cost the tree some Refs.
	Leftover bool
}

// Garbage returns about how much of the file is obsolete, in bytes.
func (f File) Garbage() int64 { return int64(float64(f.Size) * f.Obsolete()) }

// isLeftover reports whether the file is due for a collection because of Leftover.
func (f File) isLeftover() bool { return f.Leftover && !f.Busy }

func (f File) rest() int64 { return f.Size - f.Garbage() }

// Files are the value tables of an engine, ordered by origin.
type Files []File

// Options are the parameters of Pick.
type Options struct {
	// Small is the size below which a table should be merged with its neighbours. MaxSize bounds their sum.
	Small, MaxSize int64
	// Unsettled is the first origin that running work may still add. No merge spans it or later ones, because
	// the new table would lie within another extent.
	Unsettled uint64
}

// garbage returns the obsolete bytes that no running job is about to free, and their share.
func (files Files) garbage() (obsolete int64, share float64) {
	size := int64(0)
	for _, f := range files {
		if size += f.rest(); !f.Busy {
			obsolete += f.Garbage()
		}
	}
	return obsolete, float64(obsolete) / float64(max(size+obsolete, 1))
}

// Lag returns how far collections have fallen behind: 0 if none is due, and 1 if they are overdue.
func (files Files) Lag(o Options) float64 {
	obsolete, share := files.garbage()
	if obsolete < o.Small {
		return 0
	}
	return min(max(share-tolerated, 0)/(overdue-tolerated), 1)
}

// Pick returns the neighbours that the next collection should replace. from equals to if none is due.
func (files Files) Pick(o Options) (from, to int) {
	if i := slices.IndexFunc(files, File.isLeftover); i >= 0 {
		return i, i + 1
	}
	if files.Lag(o) == 0 {
		return files.smallRun(o)
	}
	best := -1
	for i, f := range files {
		if !f.Busy && (best < 0 || f.Obsolete() > files[best].Obsolete()) {
			best = i
		}
	}
	from, to = best, best+1
	size := files[best].rest()
	joins := func(f File) bool {
		isWorth := f.Size < o.Small || f.Obsolete() >= nearlyAsGood*files[best].Obsolete()
		fits := to-from < maxInputs && size+f.rest() <= o.MaxSize
		return isWorth && fits && o.mayMerge(f, files[best]) && o.areNear(f, files[best])
	}
	for ; from > 0 && joins(files[from-1]); from-- {
		size += files[from-1].rest()
	}
	for ; to < len(files) && joins(files[to]); to++ {
		size += files[to].rest()
	}
	return from, to
}

// mayMerge reports whether tables may become one. A holed table stays alone, because each of its heads costs a read.
func (o Options) mayMerge(files ...File) bool {
	for _, f := range files {
		if f.Busy || f.Holed || f.Last >= o.Unsettled {
			return false
		}
	}
	return true
}

// areNear is false for tables that a merge would make sparse. Small ones are not worth keeping apart.
func (o Options) areNear(f, g File) bool {
	overlap := bytes.Compare(f.Smallest, g.Largest) <= 0 && bytes.Compare(g.Smallest, f.Largest) <= 0
	return overlap || max(f.Size, g.Size) < o.Small
}

// smallRun returns small neighbours, as checkpoints and rare long values leave them. None of them is larger than
// the others together, so a value is rewritten only a few times.
func (files Files) smallRun(o Options) (from, to int) {
	for from = range files {
		var size, largest int64
		for to = from; to < min(from+maxInputs, len(files)); to++ {
			f := files[to]
			if f.Size >= o.Small || size+f.Size > o.MaxSize || !o.mayMerge(f) {
				break
			}
			size, largest = size+f.Size, max(largest, f.Size)
		}
		if to-from >= MergeWidth && 2*largest <= size {
			return from, to
		}
	}
	return 0, 0
}
