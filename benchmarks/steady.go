//go:build linux

package main

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
)

// steadySteps is the number of rows in the table of a steadyLoad.
const steadySteps = 10

// steadyLoad is a long run of commands on one collection. Its rate must not fall while the
// collection grows, or while removed elements pile up.
type steadyLoad struct {
	name             string
	filled, commands int                  // the number of commands before and during the measurement
	fill, command    func(n int) []string // return the n-th of them
	length           string               // the command that counts the elements
	continues        bool                 // on the node of the load before
}

// steadyKey is the key of every steadyLoad.
const steadyKey = "steady"

// steadyLoads returns the workloads. The longest has n elements.
func steadyLoads(n int) []steadyLoad {
	push := func(i int) []string { return []string{"RPUSH", steadyKey, value(i)} }
	add := func(i int) []string { return []string{"SADD", steadyKey, harness.Key(i)} }
	inTurn := func(grow func(int) []string, pop string) func(int) []string {
		return func(i int) []string {
			if i%2 == 0 {
				return grow(n + i)
			}
			return []string{pop, steadyKey}
		}
	}
	score := func(i int) []string {
		return []string{"ZADD", steadyKey, strconv.FormatUint(harness.Mix(uint64(i))>>32, 10), harness.Key(i)}
	}
	rescore := func(i int) []string {
		command := score(n + i)
		command[3] = harness.Key(int(harness.Mix(uint64(i)) % uint64(n)))
		return command
	}
	return []steadyLoad{
		{name: "a short queue, RPUSH and LPOP", filled: 10, fill: push, commands: 2 * n, command: inTurn(push, "LPOP"), length: "LLEN"},
		{name: "a set with churn, SADD and SPOP", filled: n / 10, fill: add, commands: n, command: inTurn(add, "SPOP"), length: "SCARD"},
		{name: "a growing sorted set, ZADD", commands: n, command: score, length: "ZCARD"},
		{name: "that sorted set, ZADD of new scores", continues: true, commands: n / 10, command: rescore, length: "ZCARD"},
	}
}

// steady runs each steadyLoad. With -short they have a fiftieth of their size.
func (b *bench) steady(ctx context.Context) error {
	size := 10_000_000
	if b.short {
		size /= 50
	}
	var k *harness.Kvstore
	var dir string
	for _, l := range steadyLoads(size) {
		b.say("steady: %s", l.name)
		if !l.continues {
			if k != nil {
				k.Close()
			}
			var err error
			dir = filepath.Join(b.dir, l.name)
			if k, err = b.startNodes(ctx, b.program, dir, 1); err != nil {
				return err
			}
			defer k.Close()
		}
		if err := b.runSteady(ctx, k, dir, l); err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
	}
	return nil
}

func (b *bench) runSteady(ctx context.Context, k *harness.Kvstore, dir string, l steadyLoad) error {
	if err := harness.Send(ctx, k.Nodes[0].Client, harness.Numbers(0, l.filled, 1), l.fill); err != nil {
		return err
	}
	var table harness.Table
	table.Add("commands", "elements", "commands/s", "CPU µs", "peak RSS MB", "tables MB")
	for step := range steadySteps {
		row, err := l.measure(ctx, k, step*l.commands/steadySteps, (step+1)*l.commands/steadySteps)
		if err != nil {
			return err
		}
		table.Add(append(row, megabytes(tableBytes(dir)))...)
		b.say("%s", strings.Join(row, "  "))
	}
	fmt.Fprintf(b.out, "\n%s\n\n", l.name)
	return table.Write(b.out)
}

// measure sends the commands [from, to) and returns their row of the table.
func (l steadyLoad) measure(ctx context.Context, k *harness.Kvstore, from, to int) ([]string, error) {
	node, count := k.Nodes[0], float64(to-from)
	before, err := harness.CPUTime(k.Servers())
	if err != nil {
		return nil, err
	}
	started := time.Now()
	if err := harness.Send(ctx, node.Client, harness.Numbers(from, to, 1), l.command); err != nil {
		return nil, err
	}
	rate := count / time.Since(started).Seconds()
	after, err := harness.CPUTime(k.Servers())
	if err != nil {
		return nil, err
	}
	length, err := harness.Ask(node.Client, l.length, steadyKey)
	if err != nil {
		return nil, err
	}
	_, peak, err := harness.Memory(&node.Server)
	cpu := float64(after.Since(before).Microseconds()) / count
	return []string{strconv.Itoa(to), length.Text, harness.Thousands(rate), harness.Decimals(cpu, 2), megabytes(peak)}, err
}

// tableBytes returns the size of the tables below dir. It leaves out those that vanish meanwhile.
func tableBytes(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(path) == ".sst" {
			if info, err := d.Info(); err == nil {
				size += info.Size()
			}
		}
		return nil
	})
	return size
}
