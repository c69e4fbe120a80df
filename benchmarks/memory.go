//go:build linux

package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	memoryKeys = 10_000_000
	memoryStep = 1_000_000 // keys between two rows of the table
	verifyStep = 97        // one in so many keys is read back after kill -9
)

func value(n int) string { return harness.Value(n, 0, valueSize) }

// load sets the keys [from, to) of one server.
func load(ctx context.Context, address string, from, to int) error {
	return harness.Load(ctx, harness.Numbers(from, to, 1), func(int) string { return address }, value)
}

// memory loads one node with far more data than it keeps in memory and shows its resident memory.
// Then it starts the node again after kill -9. With -short it loads a tenth.
func (b *bench) memory(ctx context.Context) error {
	keys, step := memoryKeys, memoryStep
	if b.short {
		keys, step = keys/10, step/10
	}
	k, err := b.startNodes(ctx, b.program, filepath.Join(b.dir, "memory"), 1)
	if err != nil {
		return err
	}
	defer k.Close()
	n := k.Nodes[0]
	fmt.Fprintf(b.out, "\nmemory of one node, %d B values\n\n", valueSize)
	var table harness.Table
	table.Add("keys", "RSS MB", "peak MB", "loaded/s")
	add := func(name, rate string) error {
		now, peak, err := harness.Memory(&n.Server)
		table.Add(name, megabytes(now), megabytes(peak), rate)
		return err
	}
	for from := 0; from < keys; from += step {
		b.say("memory: %d keys loaded", from)
		started := time.Now()
		if err := load(ctx, n.Client, from, from+step); err != nil {
			return fmt.Errorf("load: %w", err)
		}
		if err := add(strconv.Itoa(from+step), harness.Thousands(float64(step)/time.Since(started).Seconds())); err != nil {
			return err
		}
	}
	if err := settle(ctx, k.Servers()); err != nil {
		return err
	}
	if err := add("at rest", ""); err != nil {
		return err
	}
	if err := table.Write(b.out); err != nil {
		return err
	}
	return b.restart(ctx, n, keys)
}

func megabytes(bytes int64) string { return harness.Decimals(float64(bytes)/1e6, 0) }

// restart kills a node, prints how long it takes to serve again, and checks that no key is lost.
func (b *bench) restart(ctx context.Context, n *lab.Node, keys int) error {
	const startTimeout = 2 * time.Minute
	n.Kill()
	started := time.Now()
	if err := n.Start(); err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := lab.AwaitWhole(starting, []*lab.Node{n}); err != nil {
		return err
	}
	took := time.Since(started)
	read := harness.Numbers(0, keys, verifyStep)
	err := harness.Read(ctx, read, func(int) string { return n.Client }, func(i int, reply lab.Reply) error {
		if reply.Text != value(i) {
			return fmt.Errorf("key %d is %v", i, reply)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read back after kill -9: %w", err)
	}
	now, peak, err := harness.Memory(&n.Server)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(b.out, "\nafter kill -9 it serves within %.2f s; %d of the keys read back, all there; RSS %s MB, peak %s MB\n",
		took.Seconds(), len(read), megabytes(now), megabytes(peak))
	return err
}
