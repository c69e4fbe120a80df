package compaction

import "slices"

// smallShare divides what a merge of level 0 would rewrite. A table below that is small. Those of full memtables are
// several times larger.
const smallShare = 32

// smallRun returns neighbouring small tables of level 0, if a merge of that level is due only because they are
// several. Each checkpoint and each start leaves such a table. Their number alone would have the whole base level
// rewritten, and sent again by the next backup.
func smallRun(levels Levels, base int, o Options) []File {
	top := levels[0]
	from, to := longestRun(top, min(totalSize(top)+totalSize(levels[base]), o.BaseBytes)/smallShare)
	if o.L0Most == 0 || to-from < 2 {
		return nil
	}
	merged, after := File{Size: totalSize(top[from:to])}, slices.Clone(levels)
	for _, f := range top[from:to] {
		merged.Ranges += f.Ranges
	}
	after[0] = slices.Concat(top[:from], []File{merged}, top[to:])
	if levelScore(after, 0, nil, o) >= 1 && !level0Waits(after, base, o) {
		return nil
	}
	return top[from:to]
}

// longestRun returns the longest run of files below a size. Only neighbours may be merged: the records of a table
// between two others are older than those of one, and newer than those of the other.
func longestRun(files []File, below int64) (from, to int) {
	for begin, i := 0, 0; i < len(files); i++ {
		if files[i].Size >= below {
			begin = i + 1
		} else if i+1-begin > to-from {
			from, to = begin, i+1
		}
	}
	return from, to
}

// pickWithinLevel0 makes one table of a smallRun once level 0 is full. It leaves out the results of earlier merges
// while they are larger than the rest, so that a record is rewritten only a few times.
func pickWithinLevel0(top, run []File, o Options) (Plan, bool) {
	for len(run) > 2 && run[len(run)-1].Size > totalSize(run[:len(run)-1]) {
		run = run[:len(run)-1]
	}
	return Plan{Inputs: run}, len(top) >= o.L0Most && !anyBusy(top)
}
