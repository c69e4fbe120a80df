//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// suiteTests are the tests of redis-benchmark without arguments, in its order. So each pop finds
// the elements of an earlier test.
const suiteTests = `PING_INLINE PING_MBULK SET GET INCR LPUSH RPUSH LPOP RPOP SADD HSET SPOP ZADD ZPOPMIN
	LRANGE_100 LRANGE_300 LRANGE_500 LRANGE_600 MSET`

// suite runs all tests of redis-benchmark: without arguments, with random keys, and in pipelines.
func (b *bench) suite(ctx context.Context) error {
	for i, v := range []struct{ keys, pipeline int }{{0, 1}, {b.keys, 1}, {b.keys, 16}} {
		if len(b.suiteWorkloads(v.pipeline)) == 0 {
			continue
		}
		targets, err := b.startSizes(ctx, filepath.Join(b.dir, fmt.Sprint("suite ", i)))
		if err == nil {
			err = b.runSuite(ctx, targets, v.keys, v.pipeline)
		}
		for _, t := range targets {
			t.close()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runSuite measures every test on all targets and prints the table. keys is the argument of -r.
func (b *bench) runSuite(ctx context.Context, targets []target, keys, pipeline int) error {
	part := "redis-benchmark"
	if keys > 0 {
		part += fmt.Sprint(" -r ", keys)
	}
	for i := range targets {
		targets[i].defaultValues = true
	}
	var all []*comparison
	for _, w := range b.suiteWorkloads(pipeline) {
		c := &comparison{part: part, workload: w, runs: make([][]measurement, len(targets))}
		c.operations = b.suiteOperations(c.workload)
		for _, t := range targets {
			c.targets = append(c.targets, t.name)
		}
		all = append(all, c)
	}
	b.comparisons = append(b.comparisons, all...)
	rounds := b.rounds
	for round := range rounds {
		b.say("%s -P %d: round %d of %d", part, pipeline, round+1, rounds)
		for _, c := range all {
			for i, t := range targets {
				m, err := measure(ctx, t, c.workload, operationsOn(t, c, keys), keys)
				if err != nil {
					return err
				}
				c.runs[i] = append(c.runs[i], m)
			}
			if err := c.noteLength(targets[len(targets)-1]); err != nil {
				return err
			}
		}
	}
	fmt.Fprintf(b.out, "\n%s: %d clients, %d rounds\n\n", part, clients, rounds)
	return writeTable(b.out, all)
}

// suiteOperations returns the length of a run. Pushes and pops have the same.
func (b *bench) suiteOperations(w workload) int {
	n := 32_000
	if b.short {
		n /= 4
	}
	if strings.HasPrefix(w.test, "LRANGE") || w.test == "MSET" {
		return n / 4
	}
	return n * min(w.pipeline, 3)
}

// suiteWorkloads returns the tests that -match leaves.
func (b *bench) suiteWorkloads(pipeline int) (all []workload) {
	for test := range strings.FieldsSeq(suiteTests) {
		all = append(all, workload{test, pipeline})
	}
	return slices.DeleteFunc(all, b.leavesOut)
}

// operationsOn returns the length of a run on one target. Kvrocks walks a whole set for SPOP, and all removed
// members for ZPOPMIN, so a full run would take hours.
func operationsOn(t target, c *comparison, keys int) int {
	if t.name != kvrocksName || keys == 0 {
		return c.operations
	}
	return cmp.Or(map[string]int{"SPOP": 64, "ZPOPMIN": 800}[c.workload.test], c.operations)
}
