//go:build linux

package main

import (
	"context"
	"path/filepath"

	"kvstore/benchmarks/harness"
)

// This file has the peers that keep as many copies as kvstore.

// awaitReplica follows the writes of a client of Redis, which then knows that two servers have them.
var awaitReplica = []string{"WAIT", "1", "0"}

// contender is a target that is not started yet.
type contender struct {
	name   string
	copies int
	start  func(ctx context.Context, dir string) (target, error)
}

// contenders returns Redis, Kvrocks if it is installed, and kvstore, with one copy of the data or with three.
func (b *bench) contenders(copies int) []contender {
	peer := func(name string, start harness.Starter, waits bool) contender {
		return contender{name, copies, func(ctx context.Context, dir string) (target, error) {
			servers, address, err := harness.StartReplicated(ctx, start, dir, copies-1)
			return target{name: name, address: address, servers: servers, waits: waits, close: func() { harness.Kill(servers) }}, err
		}}
	}
	own := func(name, mode string) contender {
		return contender{name, copies, func(ctx context.Context, dir string) (target, error) {
			k, err := b.startNodes(ctx, b.program, dir, copies, "replication.mode="+mode)
			if err != nil {
				return target{}, err
			}
			return kvstoreTarget(name, k, false), nil
		}}
	}
	redis, kvrocks := peer("redis", harness.StartOneRedis, false), peer(kvrocksName, harness.StartKvrocks, false)
	ours := []contender{own("kvstore", "sloppy")}
	if copies > 1 {
		redis, kvrocks = peer("redis, WAIT 1", harness.StartOneRedis, true), peer("kvrocks, two replicas", harness.StartKvrocks, false)
		ours = []contender{own("kvstore, sloppy", "sloppy"), own("kvstore, strict", "strict")}
	}
	if b.kvrocks == "" {
		return append([]contender{redis}, ours...)
	}
	return append([]contender{redis, kvrocks}, ours...)
}

// startCopies starts the contenders with three copies.
func (b *bench) startCopies(ctx context.Context, dir string) (targets []target, err error) {
	for _, c := range b.contenders(3) {
		t, err := c.start(ctx, filepath.Join(dir, c.name))
		if err != nil {
			return targets, err
		}
		targets = append(targets, t)
	}
	return targets, nil
}

// copyStages are writes and reads by the program's own clients, because redis-benchmark cannot send WAIT.
func copyStages() []stage {
	return []stage{{workloads: []workload{{"write", 1}, {"write", 16}, {"read", 1}, {"read", 16}}}}
}
