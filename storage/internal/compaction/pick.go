package compaction

import (
	"bytes"
	"slices"
)

const (
	// DefaultL0Trigger is the number of tables in level 0 that starts a compaction. A read checks
	// the filter of each of these tables.
	DefaultL0Trigger = 4
	// DefaultBaseBytes is the size of a few memtables, so that a merge of level 0 rewrites little
	// more than its own data.
	DefaultBaseBytes = 256 << 20
	// DefaultTableBytes limits both the size of one compaction and the number of files.
	DefaultTableBytes = 32 << 20
	// DefaultRatio is the size ratio of two adjacent levels.
	DefaultRatio = 10

	// overlapTables limits how much of the next level an output may overlap, in tables.
	overlapTables = 10
)

// File describes a table.
type File struct {
	Num               uint64
	Size              int64
	Smallest, Largest []byte // both inclusive
	MaxSeq            uint64
	// Entries counts all records, Deletes the deletions among them, and Ranges the range deletions.
	Entries, Deletes, Ranges uint64
	// Busy reports that the file is an input of a running compaction.
	Busy bool
}

// Levels holds the tables of an engine by level. Level 0 is ordered newest first, and every other
// level by key. There are at least two levels.
type Levels [][]File

// AnyBusy reports whether a compaction is running.
func (l Levels) AnyBusy() bool { return slices.ContainsFunc(l, anyBusy) }

// Options are the parameters of Pick. A zero field means the default.
type Options struct {
	L0Trigger  int
	BaseBytes  int64
	TableBytes int64
	Ratio      int64
	// L0Most is the number of tables up to which level 0 may wait for a merge that pays; see level0Waits.
	// With 0 it waits for nothing, and no tables are merged within it.
	L0Most int
}

func (o *Options) ensureDefaults() {
	if o.L0Trigger <= 0 {
		o.L0Trigger = DefaultL0Trigger
	}
	if o.BaseBytes <= 0 {
		o.BaseBytes = DefaultBaseBytes
	}
	if o.TableBytes <= 0 {
		o.TableBytes = DefaultTableBytes
	}
	if o.Ratio <= 1 {
		o.Ratio = DefaultRatio
	}
}

// Plan is one compaction.
type Plan struct {
	// Level is the level of the inputs, and Output that of the outputs. Both may be 0.
	Level, Output int
	// Inputs are files of Level. Overlaps are all files of Output that share keys with them. Both
	// are subslices of the Levels passed to Pick.
	Inputs, Overlaps []File
	// Bottom reports that no level below Output has any of these keys, so that deletions can be
	// dropped.
	Bottom bool
	// Move reports that the single input can move to Output without being rewritten.
	Move bool
	// Cuts are ascending keys before which an output must end, so that no output overlaps too much
	// of the next level.
	Cuts [][]byte
	// Score is the size of Level relative to its target. A compaction is due from 1 on.
	Score float64
}

// Pick returns the most urgent compaction that involves no busy files. It returns false if none is
// due.
func Pick(levels Levels, o Options) (Plan, bool) {
	o.ensureDefaults()
	base, targets := targetSizes(levels, o)
	type candidate struct {
		level int
		score float64
	}
	var due []candidate
	for l := range levels[:len(levels)-1] {
		score := levelScore(levels, l, targets, o)
		if l == 0 && o.L0Most > 0 {
			score = min(score, maxLevel0Score)
		}
		if score >= 1 && !(l == 0 && level0Waits(levels, base, o)) {
			due = append(due, candidate{l, score})
		}
	}
	slices.SortStableFunc(due, func(a, b candidate) int {
		switch {
		case a.score > b.score:
			return -1
		case a.score < b.score:
			return 1
		}
		return 0
	})
	for _, c := range due {
		var p Plan
		var ok bool
		if c.level > 0 {
			p, ok = pickLevel(levels, c.level, c.score == onlyForDeletes)
		} else if run := smallRun(levels, base, o); run != nil {
			p, ok = pickWithinLevel0(levels[0], run, o)
		} else {
			p, ok = pickLevel0(levels, base)
		}
		if ok {
			p.Score = c.score
			p.complete(levels, o)
			return p, true
		}
	}
	return Plan{}, false
}

// maxLevel0Score lets other levels go first when they are that far above their targets. Otherwise steady writes
// would keep the base level from emptying, and each merge of level 0 would rewrite more of it.
const maxLevel0Score = 1.25

// level0Waits reports whether a merge of level 0 would rewrite more than it adds, and can wait for more
// tables. Tiny tables, as a start leaves them, count only towards L0Most.
func level0Waits(levels Levels, base int, o Options) bool {
	const tinyShare = 256
	below, large := totalSize(levels[base]), 0
	for i := range levels[0] {
		if levels[0][i].Size >= below/tinyShare {
			large++
		}
	}
	return len(levels[0]) < o.L0Most && large < 2*o.L0Trigger && totalSize(levels[0]) < below
}

// PickAll returns a compaction that merges data towards the last level that has any. A manual
// compaction calls it repeatedly until it returns false.
func PickAll(levels Levels, o Options) (Plan, bool) {
	o.ensureDefaults()
	base, _ := targetSizes(levels, o)
	if p, ok := pickLevel0(levels, base); ok {
		p.complete(levels, o)
		return p, true
	}
	for l := 1; l < len(levels)-1; l++ {
		if len(levels[l]) == 0 || levelsEmpty(levels[l+1:]) {
			continue
		}
		if p, ok := pickLevel(levels, l, false); ok {
			p.complete(levels, o)
			return p, true
		}
	}
	return Plan{}, false
}

// PickTable returns the compaction that merges a table into the next level, in level 0 together with all others. It
// returns false in the last level, and if that needs a busy table.
func PickTable(levels Levels, level, table int, o Options) (p Plan, ok bool) {
	o.ensureDefaults()
	if base, _ := targetSizes(levels, o); level == 0 {
		p, ok = pickLevel0(levels, base)
	} else if level < len(levels)-1 {
		p, ok = planOf(levels, level, table)
	}
	if ok {
		p.complete(levels, o)
	}
	return p, ok
}

// planOf returns the plan for a table below level 0. It returns false if that needs a busy table.
func planOf(levels Levels, l, table int) (Plan, bool) {
	p := Plan{Level: l, Output: l + 1, Inputs: withTouching(levels[l], table)}
	lo, hi := bounds(p.Inputs)
	p.Overlaps = overlapping(levels[l+1], lo, hi)
	return p, !anyBusy(p.Inputs) && !anyBusy(p.Overlaps)
}

func levelsEmpty(levels Levels) bool {
	return !slices.ContainsFunc(levels, func(files []File) bool { return len(files) > 0 })
}

// targetSizes returns the base level and the target size of each level.
func targetSizes(levels Levels, o Options) (base int, targets []int64) {
	last := len(levels) - 1
	var largest int64
	for _, files := range levels[1:] {
		largest = max(largest, totalSize(files))
	}
	targets = make([]int64, len(levels))
	base = last
	for size := largest; base > 1 && size > o.BaseBytes; base-- {
		size /= o.Ratio
	}
	size := largest
	for l := last; l > 0; l-- {
		targets[l] = max(size, o.BaseBytes)
		size /= o.Ratio
	}
	// Upper levels hold newer records, so no merge may skip a level that has data.
	for l := 1; l < base; l++ {
		if len(levels[l]) > 0 {
			base = l
		}
	}
	return base, targets
}

// onlyForDeletes is the score of a level that is below its target size but has a table of mostly
// deletions.
const onlyForDeletes = 1.0

// levelScore returns the size of a level relative to its target.
func levelScore(levels Levels, l int, targets []int64, o Options) float64 {
	if l > 0 {
		var idle int64
		for i := range levels[l] {
			if !levels[l][i].Busy {
				idle += levels[l][i].Size
			}
		}
		score := float64(idle) / float64(targets[l])
		if score < 1 && hasMostlyDeletes(levels[l]) && !levelsEmpty(levels[l+1:]) {
			score = onlyForDeletes
		}
		return score
	}
	score := float64(len(levels[0])) / float64(o.L0Trigger)
	if score < 1 && slices.ContainsFunc(levels[0], func(f File) bool { return f.Ranges > 0 }) {
		score = 1
	}
	return score
}

// hasMostlyDeletes reports whether a level has a table of mostly deletions. These free space only
// when they are merged into lower levels.
func hasMostlyDeletes(files []File) bool { return slices.ContainsFunc(files, mostlyDeletes) }

func mostlyDeletes(f File) bool {
	return !f.Busy && (f.Ranges > 0 || f.Entries > 0 && f.Deletes > f.Entries/2)
}

// pickLevel0 picks all of level 0. Its tables overlap, so an older one must not stay above a newer
// one.
func pickLevel0(levels Levels, base int) (Plan, bool) {
	if len(levels[0]) == 0 || anyBusy(levels[0]) {
		return Plan{}, false
	}
	p := Plan{Level: 0, Output: base, Inputs: levels[0]}
	lo, hi := bounds(p.Inputs)
	p.Overlaps = overlapping(levels[base], lo, hi)
	return p, !anyBusy(p.Overlaps)
}

// pickLevel picks the table whose merge rewrites the least data of the next level per byte of its
// own. Tables with deletions are preferred, because merging them frees space. With deletesOnly it
// considers only tables of mostly deletions.
func pickLevel(levels Levels, l int, deletesOnly bool) (best Plan, found bool) {
	bestCost := 0.0
	for i := range levels[l] {
		f := &levels[l][i]
		if deletesOnly && !mostlyDeletes(*f) {
			continue
		}
		p, ok := planOf(levels, l, i)
		if !ok {
			continue
		}
		worth := 1 + 4*float64(f.Deletes)/float64(max(f.Entries, 1))
		if f.Ranges > 0 {
			worth = 5
		}
		cost := float64(totalSize(p.Overlaps)) / (float64(max(totalSize(p.Inputs), 1)) * worth)
		if !found || cost < bestCost {
			best, bestCost, found = p, cost, true
		}
	}
	return best, found
}

// withTouching returns a table together with the neighbours that share a bound with it. The upper
// bound of a range deletion can be such a bound.
func withTouching(files []File, i int) []File {
	from, to := i, i+1
	for from > 0 && bytes.Compare(files[from-1].Largest, files[from].Smallest) >= 0 {
		from--
	}
	for to < len(files) && bytes.Compare(files[to-1].Largest, files[to].Smallest) >= 0 {
		to++
	}
	return files[from:to]
}

// complete sets the fields of the plan that follow from its inputs.
func (p *Plan) complete(levels Levels, o Options) {
	if p.Output == 0 { // older tables of that level may have the keys, and its tables are not cut
		return
	}
	lo, hi := bounds(append(slices.Clone(p.Inputs), p.Overlaps...))
	p.Bottom = true
	for _, files := range levels[p.Output+1:] {
		if len(overlapping(files, lo, hi)) > 0 {
			p.Bottom = false
		}
	}
	limit := overlapTables * o.TableBytes
	if p.Output+1 < len(levels) {
		below := overlapping(levels[p.Output+1], lo, hi)
		var sum int64
		for i := range below {
			if sum > 0 && sum+below[i].Size > limit {
				p.Cuts = append(p.Cuts, below[i].Smallest)
				sum = 0
			}
			sum += below[i].Size
		}
	}
	f := &p.Inputs[0]
	p.Move = len(p.Inputs) == 1 && len(p.Overlaps) == 0 && len(p.Cuts) == 0 && !(p.Bottom && (f.Ranges > 0 || f.Deletes > 0))
}

// Covered returns the files that a range deletion of [lo, hi) with sequence number seq hides
// completely from every reader. Busy files are excluded. The caller can remove the returned files
// without reading them. snapshots are the live snapshots.
func Covered(levels Levels, lo, hi []byte, seq uint64, snapshots []uint64) []File {
	for _, s := range snapshots {
		if s < seq {
			return nil
		}
	}
	var out []File
	for _, files := range levels {
		for _, f := range files {
			if !f.Busy && f.MaxSeq < seq && bytes.Compare(lo, f.Smallest) <= 0 && bytes.Compare(f.Largest, hi) < 0 {
				out = append(out, f)
			}
		}
	}
	return out
}

func anyBusy(files []File) bool {
	return slices.ContainsFunc(files, func(f File) bool { return f.Busy })
}

func totalSize(files []File) (n int64) {
	for i := range files {
		n += files[i].Size
	}
	return n
}

func bounds(files []File) (lo, hi []byte) {
	lo, hi = files[0].Smallest, files[0].Largest
	for i := range files {
		if bytes.Compare(files[i].Smallest, lo) < 0 {
			lo = files[i].Smallest
		}
		if bytes.Compare(files[i].Largest, hi) > 0 {
			hi = files[i].Largest
		}
	}
	return lo, hi
}

// overlapping returns the files that share keys with [lo, hi], both inclusive. files must not be
// level 0.
func overlapping(files []File, lo, hi []byte) []File {
	from, _ := slices.BinarySearchFunc(files, lo, func(f File, lo []byte) int { return bytes.Compare(f.Largest, lo) })
	to := from
	for to < len(files) && bytes.Compare(files[to].Smallest, hi) <= 0 {
		to++
	}
	return files[from:to]
}
