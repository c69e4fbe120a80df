//go:build linux

package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"kvstore/benchmarks/harness"
)

// hotOperations is the length of a run: 40 for each client.
const hotOperations = 40 * clients

// hotProgram is a program on one key, or on two.
type hotProgram struct {
	name string
	program
}

func hotPrograms() []hotProgram {
	const incr = `return redis.call("incr", KEYS[1])`
	one := func(name string, args ...string) hotProgram {
		return hotProgram{name, program{replies: 1, request: request(args...)}}
	}
	fromFull := func(p hotProgram) hotProgram {
		p.before = request(append([]string{"RPUSH", "full"}, slices.Repeat([]string{"x"}, hotOperations)...)...)
		return p
	}
	return []hotProgram{
		one("INCR", "INCR", "counter"),
		one("LPUSH", "LPUSH", "list", "x"),
		one("RPOP of nothing", "RPOP", "nothing"),
		one("ZINCRBY", "ZINCRBY", "board", "1", keyDigits),
		one("SET NX of a held lock", "SET", "held", "x", "NX", "PX", "50"),
		{"script", program{script: incr, replies: 1, request: evalsha(incr, "scripted", "")}},
		{"limiter in MULTI", program{replies: 5, request: request("MULTI") + request("ZADD", "window", "1", keyDigits) +
			request("ZREMRANGEBYRANK", "window", "100", "-1") + request("ZCARD", "window") + request("EXEC")}},
		fromFull(one("BRPOP", "BRPOP", "full", "30")),
		fromFull(one("LMOVE to another slot", "LMOVE", "full", "target", "RIGHT", "LEFT")),
	}
}

// hotKeys shows how many commands one key serves in a round trip between the nodes, in both modes.
func (b *bench) hotKeys(ctx context.Context) error {
	targets, err := b.startModes(ctx, filepath.Join(b.dir, "hot"))
	for _, t := range targets {
		defer t.close()
	}
	if err != nil {
		return err
	}
	table := harness.Table{Text: 1}
	table.Add("workload", "sloppy", "min-max", "strict", "min-max")
	for _, p := range hotPrograms() {
		w, row := workload{p.name, 1}, []string{p.name}
		if b.leavesOut(w) {
			continue
		}
		b.say("hot: %s", p.name)
		for _, t := range targets {
			var counts []float64
			for range b.rounds {
				m, err := p.run(ctx, t, w, hotOperations, b.keys)
				if err != nil {
					return err
				}
				counts = append(counts, m[opsPerSecond]*2*b.delay.Seconds())
			}
			row = append(row, harness.Decimals(harness.Median(counts), 1), fmt.Sprintf("%.1f-%.1f", slices.Min(counts), slices.Max(counts)))
		}
		table.Add(row...)
	}
	fmt.Fprintf(b.out, "\noperations on one key in a round trip of %v: %d clients at one of three nodes, %d rounds\n\n", 2*b.delay, clients, b.rounds)
	return table.Write(b.out)
}
