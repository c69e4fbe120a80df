//go:build linux

package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/resp"
	"kvstore/tests/lab"
)

// This file has a workload in the manner of a web application: cached pages, sessions in hashes, and one counter.

const (
	// zoneDelay makes a round trip of a millisecond or two, as between the zones of a cloud.
	zoneDelay = 500 * time.Microsecond
	// applicationKeys is the number of pages, and of sessions. The pages fill several memtables.
	applicationKeys           = 50_000
	smallestPage, largestPage = 100, 50_000
	sessionFields             = 8
	// zipfExponent is about as near to Zipf's 1 as rand.Zipf allows.
	zipfExponent = 1.01
	// applicationTTL outlasts a run, so that slow servers have as many keys as fast ones.
	applicationTTL = "3600"
)

var applicationStage = stage{load: loadApplication, workloads: []workload{{"application", 16}}}

// pageSize returns the bytes of a page, whatever its popularity. The median is about 500, and the mean 4,000.
func pageSize(n int) int {
	share := float64(harness.Mix(uint64(n))) / math.MaxUint64
	return int(smallestPage * math.Pow(largestPage/smallestPage, share*share))
}

func pageKey(n int) string    { return "page:" + strconv.Itoa(n) }
func sessionKey(n int) string { return "session:" + strconv.Itoa(n) }

func someText(size int) string { return noiseText()[rand.IntN(len(noiseText())-size):][:size] }

func setPage(n int) []string {
	return []string{"SET", pageKey(n), someText(pageSize(n)), "EX", applicationTTL}
}

func setSession(n int, fields ...int) []string {
	command := []string{"HSET", sessionKey(n)}
	for _, field := range fields {
		command = append(command, "field"+strconv.Itoa(field), someText(smallestPage))
	}
	return command
}

// applicationMix returns a function that draws the commands of one client.
func applicationMix(keys int) func() []string {
	popular := rand.NewZipf(rand.New(rand.NewPCG(rand.Uint64(), 0)), zipfExponent, 1, uint64(keys-1))
	return func() []string {
		switch n, percent := int(popular.Uint64()), rand.IntN(100); {
		case percent < 60:
			return []string{"GET", pageKey(n)}
		case percent < 70:
			return setPage(n)
		case percent < 85:
			return []string{"HGETALL", sessionKey(n)}
		case percent < 92:
			return setSession(n, rand.IntN(sessionFields))
		case percent < 95:
			return []string{"EXPIRE", sessionKey(n), applicationTTL}
		}
		return []string{"INCR", "visits"}
	}
}

// mixedFiller is program.filler for commands that are drawn one by one.
func mixedFiller(pipeline int, draw func() []string) func([]byte) []byte {
	return func(batch []byte) []byte {
		for range pipeline {
			batch = resp.AppendBulkArray(batch, draw()...)
		}
		return batch
	}
}

// loadApplication writes every page and session.
func loadApplication(ctx context.Context, address string, keys int) error {
	all, fields := harness.Numbers(0, keys, 1), harness.Numbers(0, sessionFields, 1)
	if err := harness.Send(ctx, address, all, setPage); err != nil {
		return err
	}
	return harness.Send(ctx, address, all, func(n int) []string { return setSession(n, fields...) })
}

// application compares stores with three copies in three zones.
func (b *bench) application(ctx context.Context) error {
	defer func(o options) { b.options = o }(b.options)
	if b.delay == 0 {
		b.delay = zoneDelay
	}
	if b.keys = applicationKeys / 10; !b.short {
		b.keys, b.runTime = applicationKeys, 3*time.Second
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
	redis, err := b.startPeer(ctx, "redis, WAIT 1", startWithoutRewrites, filepath.Join(dir, "redis"), 3)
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
	targets, err = b.addLed(ctx, targets, dir, "the same, fsync always", 4, "storage.fsync=always")
	for i, t := range targets {
		targets[i].spread = len(t.nodes) > 0 && t.name != atLeader
	}
	return targets, err
}

// atLeader names the one target of kvstore whose clients do not use all nodes.
const atLeader = "the same, clients at the leader"

// startWithoutRewrites starts a Redis that never rewrites its log. One rewrite would outweigh all rounds, which write
// only a small part of the data.
func startWithoutRewrites(ctx context.Context, dir string, args ...string) (*lab.Server, string, error) {
	return harness.StartOneRedis(ctx, dir, append(args, "--auto-aof-rewrite-percentage", "0")...)
}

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
