//go:build linux

package main

import (
	"context"
	_ "embed"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
	"kvstore/tests/lab"
)

// This file measures a real job queue, BullMQ, on the profile redis and on a Redis with as many copies.

//go:embed bullmq.mjs
var bullMQScript string

// nodeClients is where tests/install puts BullMQ, from the root of the repository.
const nodeClients = "tests/compat/node"

// bullMQ prints the rates of jobs, and with -publish writes them into the README.
func (b *bench) bullMQ(ctx context.Context) error {
	targets, err := b.startBesideProfile(ctx, filepath.Join(b.dir, "bullmq"))
	for _, t := range targets {
		defer t.close()
	}
	if err != nil {
		return err
	}
	profile := targets[1]
	follower := profile.nodes[slices.IndexFunc(profile.nodes, func(n *lab.Node) bool { return n.Client != profile.address })]
	targets = append(targets, target{address: follower.Client, servers: profile.servers})

	table := harness.Table{Text: 1}
	table.Add("BullMQ, jobs/s (min–max)", targets[0].name, profile.name, "the same, not at the leader")
	for _, clients := range []int{1, 8} {
		rates, err := b.bullMQRates(ctx, targets, clients)
		if err != nil {
			return err
		}
		row := []string{fmt.Sprintf("producers and workers: %d each", clients)}
		for _, r := range rates {
			row = append(row, harness.WithRange(r, publish.Count))
		}
		table.Add(row...)
	}
	fmt.Fprintln(b.out)
	if err := table.Write(b.out); err != nil || !b.publish {
		return err
	}
	return b.published("bullmq").Write(bullMQBlock, table.Markdown())
}

// bullMQRates returns the jobs per second by target and round. The targets take turns.
func (b *bench) bullMQRates(ctx context.Context, targets []target, clients int) ([][]float64, error) {
	jobs, rates := 3000, make([][]float64, len(targets))
	if b.short {
		jobs /= 10
	}
	for round := range b.rounds {
		b.say("BullMQ, %d of each kind of client: round %d of %d", clients, round+1, b.rounds)
		for i, t := range targets {
			if _, err := harness.Ask(t.address, "FLUSHALL"); err != nil {
				return nil, err
			}
			if err := settle(ctx, t.servers); err != nil {
				return nil, err
			}
			rate, err := runBullMQ(ctx, t.address, jobs, clients)
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], rate)
		}
	}
	return rates, nil
}

func runBullMQ(ctx context.Context, address string, jobs, clients int) (rate float64, err error) {
	var problems strings.Builder
	cmd := exec.CommandContext(ctx, "node", "--input-type=module", "-", address, strconv.Itoa(jobs), strconv.Itoa(clients))
	cmd.Dir, cmd.Stdin, cmd.Stderr = nodeClients, strings.NewReader(bullMQScript), &problems
	out, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("run BullMQ, which needs tests/install and the root of the repository: %w: %s", err, &problems)
	}
	return strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
}
