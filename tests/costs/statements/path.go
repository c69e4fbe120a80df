package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A path counts as grown with so much more statements than in the release.
const distinctGrowth, executedGrowth = 0.03, 0.05

// counts says how often each block has run in some time, on all nodes.
type counts struct {
	blocks map[string]block // by file and position
	took   time.Duration
}

type block struct{ statements, runs float64 }

// parseCounts reads the output of go tool covdata textfmt.
func parseCounts(text string, took time.Duration) (counts, error) {
	c := counts{map[string]block{}, took}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		// The compiler leaves only constants of these packages.
		isFolded := strings.HasPrefix(line, "kvstore/storage/vary/") || strings.HasPrefix(line, "kvstore/storage/invariant/")
		if len(words) != 3 || words[2] == "0" || isFolded {
			continue
		}
		statements, err1 := strconv.ParseFloat(words[1], 64)
		runs, err2 := strconv.ParseFloat(words[2], 64)
		if err := cmp.Or(err1, err2); err != nil {
			return c, fmt.Errorf("read the counts: %w", err)
		}
		c.blocks[words[0]] = block{statements, c.blocks[words[0]].runs + runs}
	}
	return c, nil
}

// path is the code of one operation.
type path struct {
	distinct float64            // statements that run at least once in four operations
	files    map[string]float64 // executed statements
}

// pathOf returns what each of some operations has added to the work of an idle cluster. It leaves out the blocks
// that an idle cluster runs a quarter as often or more: they follow the clock.
func pathOf(busy, idle counts, operations int) path {
	p := path{files: map[string]float64{}}
	for position, b := range busy.blocks {
		anyway := idle.blocks[position].runs * float64(busy.took) / float64(idle.took)
		if b.runs <= 4*anyway {
			continue
		}
		runs := (b.runs - anyway) / float64(operations)
		file, _, _ := strings.Cut(strings.TrimPrefix(position, "kvstore/"), ":")
		if p.files[file] += runs * b.statements; runs >= 0.25 {
			p.distinct += b.statements
		}
	}
	return p
}

func (p path) executed() (n float64) {
	for _, statements := range p.files {
		n += statements
	}
	return n
}

// orLess returns the fewer distinct statements of two attempts, and the fewer executed ones.
func (p path) orLess(other path) path {
	if other.executed() < p.executed() {
		p.files = other.files
	}
	p.distinct = min(p.distinct, other.distinct)
	return p
}

// compare returns the figures of two paths. If the new one has grown, the files that execute more follow.
func compare(was, is path) (text string) {
	for _, pair := range [][2]float64{{was.distinct, is.distinct}, {was.executed(), is.executed()}} {
		text += fmt.Sprintf("%12.0f%10.0f%+6.1f %%", pair[0], pair[1], 100*(pair[1]/pair[0]-1))
	}
	if is.distinct <= was.distinct*(1+distinctGrowth) && is.executed() <= was.executed()*(1+executedGrowth) {
		return text
	}
	const named = 8
	more := func(file string) float64 { return is.files[file] - was.files[file] }
	files := slices.SortedFunc(maps.Keys(is.files), func(a, b string) int { return cmp.Compare(more(b), more(a)) })
	text += "  GROWN"
	for _, file := range files[:min(named, len(files))] {
		if more(file) >= 1 {
			text += fmt.Sprintf("\n%+10.0f %s", more(file), file)
		}
	}
	return text
}
