//go:build linux

package main

import (
	"cmp"
	"context"
	"path/filepath"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// target is a server or a cluster that runs are made against.
type target struct {
	name    string
	address string // of the server that clients connect to first
	routed  bool   // clients send each key to the node that has it, with redis-benchmark --cluster
	servers []*lab.Server
	nodes   []*lab.Node // none for Redis and Kvrocks
	close   func()

	clients       int  // 0 for the usual number
	spread        bool // the clients of a program use all nodes in turn
	unpipelined   bool // they send one command at a time, whatever the workload
	secure        bool // clients use TLS
	waits         bool // they follow their writes by harness.AwaitReplica
	defaultValues bool // values have the 3 bytes of redis-benchmark instead of valueSize
}

func (t *target) connections() int { return cmp.Or(t.clients, clients) }

const kvrocksName = "kvrocks"

// topology starts servers below dir. The first target is the reference. With an error it returns
// the targets that it has started.
type topology func(ctx context.Context, dir string) ([]target, error)

// startNodes starts a cluster of kvstore. Its nodes sync their logs as often as Redis does.
func (b *bench) startNodes(ctx context.Context, program, dir string, count int, settings ...string) (*harness.Kvstore, error) {
	return harness.StartDistant(ctx, program, dir, count, b.delay, settings...)
}

func redisTarget(name string, r *harness.Redis) target {
	return target{name: name, address: r.Addresses[0], routed: len(r.Servers) > 1, servers: r.Servers, close: r.Close}
}

func kvstoreTarget(name string, k *harness.Kvstore, routed bool) target {
	return target{name: name, address: k.Nodes[0].Client, routed: routed, servers: k.Servers(), nodes: k.Nodes, close: k.Close}
}

// startPair starts one redis-server, Kvrocks if it is installed, and one node.
func (b *bench) startPair(ctx context.Context, dir string) ([]target, error) {
	redis, err := harness.StartRedis(ctx, dir)
	if err != nil {
		return nil, err
	}
	targets := []target{redisTarget("redis", redis)}
	if b.kvrocks != "" {
		s, address, err := harness.StartKvrocks(ctx, dir)
		if err != nil {
			return targets, err
		}
		targets = append(targets, target{name: kvrocksName, address: address, servers: []*lab.Server{s}, close: s.Kill})
	}
	kvstore, err := b.startNodes(ctx, b.program, dir, 1)
	if err != nil {
		return targets, err
	}
	return append(targets, kvstoreTarget("kvstore", kvstore, false)), nil
}

// startSizes starts the servers of startPair, and three nodes with all clients at one.
func (b *bench) startSizes(ctx context.Context, dir string) ([]target, error) {
	targets, err := b.startPair(ctx, dir)
	if err != nil {
		return targets, err
	}
	three, err := b.startNodes(ctx, b.program, filepath.Join(dir, "three"), 3)
	if err != nil {
		return targets, err
	}
	return append(targets, kvstoreTarget("kvstore, three nodes", three, false)), nil
}

// startClusters starts a Redis Cluster and three nodes. Each node takes every command, so kvstore
// is also measured with all clients at one node.
func (b *bench) startClusters(ctx context.Context, dir string) ([]target, error) {
	redis, err := harness.StartRedisCluster(ctx, harness.Loopback, dir, 3, 1)
	if err != nil {
		return nil, err
	}
	targets := []target{redisTarget("redis cluster", redis)}
	kvstore, err := b.startNodes(ctx, b.program, dir, 3)
	if err != nil {
		return targets, err
	}
	return append(targets, kvstoreTarget("kvstore, not routed", kvstore, false), kvstoreTarget("kvstore, routed", kvstore, true)), nil
}

// startModes starts three nodes in sloppy mode and three in strict mode, with all clients at one.
func (b *bench) startModes(ctx context.Context, dir string) (targets []target, err error) {
	for _, mode := range []string{"sloppy", "strict"} {
		k, err := b.startNodes(ctx, b.program, filepath.Join(dir, mode), 3, "replication.mode="+mode)
		if err != nil {
			return targets, err
		}
		targets = append(targets, kvstoreTarget(mode, k, false))
	}
	return targets, nil
}

// startBuilds returns a topology of two clusters of count nodes: the build that -against names,
// which is the reference, and the build of the working tree.
func (b *bench) startBuilds(count int, routed bool) topology {
	return func(ctx context.Context, dir string) (targets []target, err error) {
		for _, build := range []struct{ name, program string }{{"other build", b.against}, {"this build", b.program}} {
			k, err := b.startNodes(ctx, build.program, filepath.Join(dir, build.name), count)
			if err != nil {
				return targets, err
			}
			targets = append(targets, kvstoreTarget(build.name, k, routed))
		}
		return targets, nil
	}
}
