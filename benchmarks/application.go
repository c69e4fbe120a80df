//go:build linux

package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/resp"
)

// zoneDelay makes a round trip of a millisecond or two, as between the zones of a cloud.
const zoneDelay = 500 * time.Microsecond

var applicationStage = stage{load: harness.LoadApplication, workloads: []workload{{"application", 16}}}

// mixedFiller is program.filler for commands that are drawn one by one.
func mixedFiller(pipeline int, draw func() []string) func([]byte) []byte {
	return func(batch []byte) []byte {
		for range pipeline {
			batch = resp.AppendBulkArray(batch, draw()...)
		}
		return batch
	}
}

// application compares stores with three copies in three zones.
func (b *bench) application(ctx context.Context) error {
	defer func(o options) { b.options = o }(b.options)
	if b.delay == 0 {
		b.delay = zoneDelay
	}
	if b.keys = harness.ApplicationKeys / 10; !b.short {
		b.keys, b.runTime = harness.ApplicationKeys, 3*time.Second
	}
	if b.leavesOut(applicationStage.workloads[0]) {
		return nil
	}
	if err := b.stage(ctx, "application", filepath.Join(b.dir, "application"), b.startZones, applicationStage); err != nil {
		return err
	}
	roundTrip, err := harness.RoundTrip(b.delay)
	if err != nil {
		return fmt.Errorf("measure the relay: %w", err)
	}
	b.roundTrip = roundTrip.Round(100 * time.Microsecond)
	fmt.Fprintf(b.out, "\napplication: %d pages and sessions, %d clients, a round trip of %v between servers, %d rounds\n\n", b.keys, clients, b.roundTrip, b.rounds)
	return applicationTable(b.comparisons[len(b.comparisons)-1]).Write(b.out)
}

// startZones starts Redis and Kvrocks with two replicas each, three nodes of each profile, and four of the profile redis.
func (b *bench) startZones(ctx context.Context, dir string) ([]target, error) {
	redis, err := b.startPeer(ctx, "redis, WAIT 1", harness.StartWithoutRewrites, filepath.Join(dir, "redis"), 3)
	if err != nil {
		return nil, err
	}
	redis.waits = true
	targets := []target{redis}
	if b.kvrocks != "" {
		kvrocks, err := b.startPeer(ctx, "kvrocks, no WAIT", harness.StartKvrocks, filepath.Join(dir, kvrocksName), 3)
		if err != nil {
			return targets, err
		}
		waiting := kvrocks
		waiting.name, waiting.waits = "kvrocks, WAIT 1", true
		targets = append(targets, waiting, kvrocks, kvrocks.withoutPipelines())
	}
	if targets, err = b.addNodes(ctx, targets, dir, "kvstore, profile dynamo", 3, "cluster.profile=dynamo"); err != nil {
		return targets, err
	}
	if targets, err = b.addProfile(ctx, targets, dir); err != nil {
		return targets, err
	}
	profile := targets[len(targets)-1]
	targets = append(targets, profile.variant(atLeader), profile.withoutPipelines())
	if targets, err = b.addLed(ctx, targets, dir, "profile redis, four nodes", 4); err != nil {
		return targets, err
	}
	targets, err = b.addLed(ctx, targets, dir, "the same, fsync always", 4, harness.Durable)
	for i, t := range targets {
		targets[i].spread = len(t.nodes) > 0 && t.name != atLeader
	}
	return targets, err
}

// atLeader names the one target of kvstore whose clients do not use all nodes.
const atLeader = "the same, clients at the leader"

// variant returns a further target with the same servers.
func (t target) variant(name string) target {
	t.name, t.close = name, func() {}
	return t
}

func (t target) withoutPipelines() target {
	t.unpipelined = true
	return t.variant(t.name + ", no pipelines")
}

// applicationTable has a row for each target. Its CPU time is that of all rounds: a median would drop those with a flush.
func applicationTable(c *comparison) *harness.Table {
	table := &harness.Table{Text: 1}
	table.Add("three copies", "thousand commands/s (min–max)", "p99 of a pipeline, ms (min–max)", "CPU µs per command")
	tenths := harness.Digits(1)
	for i, runs := range c.runs {
		table.Add(c.targets[i], harness.WithRange(column(runs, opsPerSecond), thousands), harness.WithRange(column(runs, p99), tenths),
			tenths(mean(column(runs, cpuPerOp))))
	}
	return table
}

func mean(values []float64) (m float64) {
	for _, v := range values {
		m += v / float64(len(values))
	}
	return m
}
