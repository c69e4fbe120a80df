//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvstore/cluster/ring"
)

// valueSize is the size of every value in bytes.
const valueSize = 64

// stage is a list of workloads that run one after another on the same data.
type stage struct {
	filled    bool                                                      // every key exists before the first run
	load      func(ctx context.Context, address string, keys int) error // writes other data before it; may be nil
	workloads []workload
}

// stages start all targets anew for each kind of write, so that all have the same data.
var stages = [...]stage{
	{workloads: []workload{{"SET", 1}}},
	{workloads: []workload{{"SET", 16}}},
	{filled: true, workloads: []workload{{"GET", 1}, {"GET", 16}}},
}

// comparison is the runs of one workload on all targets of a part.
type comparison struct {
	part       string
	workload   workload
	operations int // in each run
	clients    int
	elements   string // of its collection after the last run, if it has one
	targets    []string
	runs       [][]measurement // by target and round
}

// part measures every workload on one topology and prints the table.
func (b *bench) part(ctx context.Context, name string, start topology) error {
	return b.partOf(ctx, name, start, stages[:])
}

// partOf is part for the given stages.
func (b *bench) partOf(ctx context.Context, name string, start topology, stages []stage) error {
	before := len(b.comparisons)
	for i, s := range stages {
		if s.workloads = slices.DeleteFunc(slices.Clone(s.workloads), b.leavesOut); len(s.workloads) == 0 {
			continue
		}
		dir := filepath.Join(b.dir, fmt.Sprintf("%s %d", name, i+1))
		b.say("%s: starting servers", name)
		if err := b.stage(ctx, name, dir, start, s); err != nil {
			return err
		}
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	if len(b.comparisons) == before {
		return nil
	}
	fmt.Fprintf(b.out, "\n%s: %d B values, %d clients, %d keys, %d rounds\n\n", name, valueSize, b.comparisons[before].clients, b.keys, b.rounds)
	return writeTable(b.out, b.comparisons[before:])
}

// leavesOut reports whether -match excludes a workload.
func (b *bench) leavesOut(w workload) bool { return !b.match.MatchString(w.String()) }

func (b *bench) stage(ctx context.Context, part, dir string, start topology, s stage) error {
	targets, err := start(ctx, dir)
	defer func() {
		for _, t := range targets {
			t.close()
		}
	}()
	if err != nil {
		return err
	}
	if s.filled {
		b.say("%s: filling", part)
		for _, t := range targets {
			if err := b.fill(ctx, t); err != nil {
				return err
			}
		}
	}
	for i, t := range targets {
		if isLoaded := i > 0 && t.address == targets[i-1].address; s.load == nil || isLoaded {
			continue
		}
		b.say("%s: loading %s", part, t.name)
		if err := errors.Join(s.load(ctx, t.address, b.keys), settle(ctx, t.servers)); err != nil {
			return err
		}
	}
	for _, w := range s.workloads {
		if err := b.compare(ctx, part, targets, w); err != nil {
			return err
		}
	}
	return nil
}

// fill sets every key that GET will ask for. With --cluster redis-benchmark adds a hash tag from a
// table of its own to each key, so only redis-benchmark can set those. It draws three times as many
// keys as there are, which leaves 5 % of them unset.
func (b *bench) fill(ctx context.Context, t target) error {
	if t.routed {
		_, err := redisBenchmark(ctx, t, workload{"SET", 64}, 3*ring.Slots*b.routedKeys, b.routedKeys)
		return err
	}
	return load(ctx, t.address, 0, b.keys)
}

// keySpace is the argument of redis-benchmark -r. Routed GETs draw from few numbers, because each
// number is a key in every slot.
func (b *bench) keySpace(t target, w workload) int {
	if t.routed && w.test == "GET" {
		return b.routedKeys
	}
	return b.keys
}

// compare measures the targets in turns, round by round, with the same number of operations.
func (b *bench) compare(ctx context.Context, part string, targets []target, w workload) error {
	count, err := b.warmUp(ctx, targets, w)
	if err != nil {
		return err
	}
	c := &comparison{part: part, workload: w, operations: count, clients: targets[0].connections(), runs: make([][]measurement, len(targets))}
	for _, t := range targets {
		c.targets = append(c.targets, t.name)
	}
	b.comparisons = append(b.comparisons, c)
	for round := range b.rounds {
		b.say("%s, %s: round %d of %d, %d operations each", part, w, round+1, b.rounds, count)
		for i, t := range targets {
			m, err := measure(ctx, t, w, count, b.keySpace(t, w))
			if err != nil {
				return err
			}
			c.runs[i] = append(c.runs[i], m)
		}
	}
	if err := c.noteLength(targets[len(targets)-1]); err != nil || b.profiles == "" {
		return err
	}
	for i, t := range targets {
		if err := b.profile(ctx, part, t, w, c.runs[i][b.rounds-1][opsPerSecond]); err != nil {
			return err
		}
	}
	return nil
}

// warmUp makes two short runs on each target. From their rates it chooses the number of operations
// with which a run takes runTime, in the geometric mean of the targets.
func (b *bench) warmUp(ctx context.Context, targets []target, w workload) (count int, err error) {
	b.say("%s: warming up", w)
	product := 1.0
	for _, t := range targets {
		var m measurement
		for range 2 { // the first run tells how many operations the second needs
			short := 10_000 * min(w.pipeline, 4)
			if m[opsPerSecond] > 0 {
				short = operations(m[opsPerSecond], b.runTime*2/5)
			}
			if m, err = redisBenchmark(ctx, t, w, short, b.keySpace(t, w)); err != nil {
				return 0, err
			}
		}
		if err := settle(ctx, t.servers); err != nil {
			return 0, err
		}
		product *= m[opsPerSecond]
	}
	return operations(math.Pow(product, 1/float64(len(targets))), b.runTime), nil
}

// operations returns how many operations take the time d at a rate, in whole thousands.
func operations(rate float64, d time.Duration) int {
	const unit = 1000
	return max(unit, int(rate*d.Seconds())/unit*unit)
}
