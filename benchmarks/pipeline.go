//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"kvstore/benchmarks/harness"
)

// pipelinePairs is the number of SETs in the long pipeline. A GET follows each.
const pipelinePairs = 50_000

// longPipeline measures one connection that sends SET and GET in turns, to one node and to three.
func (b *bench) longPipeline(ctx context.Context) error {
	var addresses []string
	for _, count := range []int{1, 3} {
		k, err := b.startNodes(ctx, b.program, filepath.Join(b.dir, fmt.Sprint("pipeline ", count)), count)
		if err != nil {
			return err
		}
		defer k.Close()
		addresses = append(addresses, k.Nodes[0].Client)
	}
	var table harness.Table
	table.Add("GET of", "one node ms", "three nodes ms", "ratio", "min-max")
	for back, name := range []string{"the same key", "the key before"} {
		var took [2][]float64
		var ratios []float64
		for round := range 1 + 3*b.rounds { // a run is short, and the first is the warm-up
			commands := alternating(round*pipelinePairs, back)
			for i, address := range addresses {
				d, err := timePipeline(ctx, address, commands)
				if err != nil {
					return err
				}
				took[i] = append(took[i], d.Seconds()*1000)
			}
			ratios = append(ratios, took[1][round]/took[0][round])
		}
		ratios = ratios[1:]
		table.Add(name, harness.Decimals(harness.Median(took[0][1:]), 0), harness.Decimals(harness.Median(took[1][1:]), 0),
			harness.Decimals(harness.Median(ratios), 2), fmt.Sprintf("%.2f-%.2f", slices.Min(ratios), slices.Max(ratios)))
	}
	fmt.Fprintf(b.out, "\none pipeline of %d commands, SET and GET in turns: %d B values, %d rounds\n\n", 2*pipelinePairs, valueSize, 3*b.rounds)
	return table.Write(b.out)
}

// alternating returns the commands for the keys from first on. Each GET reads the key of the SET that is
// so many pairs back.
func alternating(first, back int) (commands []byte) {
	for i := range pipelinePairs {
		commands = append(commands, request("SET", harness.Key(first+i), payload)+request("GET", harness.Key(first+max(i-back, 0)))...)
	}
	return commands
}

// timePipeline returns the time from the first command to the last reply.
func timePipeline(ctx context.Context, address string, commands []byte) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	c, err := connect(ctx, address, request("PING"), 1)
	if err != nil {
		return 0, err
	}
	began, written := time.Now(), make(chan error)
	go func() { // a server stops reading while its replies are unread
		_, err := c.Write(commands)
		written <- err
	}()
	err = c.readReplies(2 * pipelinePairs)
	took := time.Since(began)
	cancel()
	return took, errors.Join(err, <-written)
}
