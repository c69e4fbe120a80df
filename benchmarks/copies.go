//go:build linux

package main

import (
	"context"
	"path/filepath"

	"kvstore/benchmarks/harness"
)

// This file has the peers that keep as many copies as kvstore.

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
			t, err := b.startPeer(ctx, name, start, dir, copies)
			t.waits = waits
			return t, err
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

// startEqualCopies starts the servers of startSizes, and then Redis and the profile redis with three copies too.
func (b *bench) startEqualCopies(ctx context.Context, dir string) ([]target, error) {
	targets, err := b.startSizes(ctx, dir)
	if err != nil {
		return targets, err
	}
	more, err := b.startBesideProfile(ctx, filepath.Join(dir, "equal"))
	return append(targets, more...), err
}

// startBesideProfile starts a Redis with two replicas, whose clients wait for neither, and three nodes with the profile
// redis. The clients use the server that runs the writes.
func (b *bench) startBesideProfile(ctx context.Context, dir string) ([]target, error) {
	redis, err := b.startPeer(ctx, "redis, two replicas", harness.StartOneRedis, dir, 3)
	if err != nil {
		return nil, err
	}
	return b.addProfile(ctx, []target{redis}, dir)
}

// startPeer starts a master of Redis or Kvrocks, and its replicas.
func (b *bench) startPeer(ctx context.Context, name string, start harness.Starter, dir string, copies int) (target, error) {
	r, err := harness.StartReplicated(ctx, start, dir, copies-1, b.delay)
	if err != nil {
		return target{}, err
	}
	return target{name: name, address: r.Address, servers: r.Servers, close: r.Close}, nil
}

// addProfile starts three further nodes with the profile redis. The clients use the leader.
func (b *bench) addProfile(ctx context.Context, targets []target, dir string) ([]target, error) {
	return b.addLed(ctx, targets, dir, "kvstore, profile redis", 3)
}

// addLed is addProfile for any number of nodes, and further settings.
func (b *bench) addLed(ctx context.Context, targets []target, dir, name string, count int, settings ...string) ([]target, error) {
	targets, err := b.addNodes(ctx, targets, dir, name, count, append(settings, "cluster.profile=redis")...)
	if err != nil {
		return targets, err
	}
	profile := &targets[len(targets)-1]
	leader, err := harness.Leader(profile.nodes)
	profile.address = profile.nodes[leader].Client
	return targets, err
}
