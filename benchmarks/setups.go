//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"path/filepath"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// This file has the parts that change one thing about the servers or their clients.

// setups measures several loops, TLS, and one client.
func (b *bench) setups(ctx context.Context, part string) error {
	setThenGet := []stage{{workloads: []workload{{"SET", 1}, {"GET", 1}}}}
	defer func(keys int) { b.keys = keys }(b.keys)
	b.keys = 10_000 // so few that the SETs reach all of them
	switch part {
	case "loops":
		b.keys = 100_000
		return b.partOf(ctx, "event loops", b.startLoops, []stage{{workloads: []workload{{"SET, long packets", 1000}, {"GET, long packets", 1000}, {"HSET, 16 hashes", 1000}}}})
	case "client":
		return b.partOf(ctx, "one client", withClients(1, b.startSizes), setThenGet)
	}
	if err := b.partOf(ctx, "TLS, one node", b.startSecurePair, setThenGet); err != nil {
		return err
	}
	return b.partOf(ctx, "TLS, three nodes", b.startSecureClusters, setThenGet)
}

// withClients changes the number of connections of a topology.
func withClients(n int, start topology) topology {
	return func(ctx context.Context, dir string) ([]target, error) {
		targets, err := start(ctx, dir)
		for i := range targets {
			targets[i].clients = n
		}
		return targets, err
	}
}

// addNodes starts a further cluster.
func (b *bench) addNodes(ctx context.Context, targets []target, dir, name string, count int, settings ...string) ([]target, error) {
	k, err := b.startNodes(ctx, b.program, filepath.Join(dir, name), count, settings...)
	if err != nil {
		return targets, err
	}
	return append(targets, kvstoreTarget(name, k, false)), nil
}

// startLoops starts nodes with one, two and four event loops.
func (b *bench) startLoops(ctx context.Context, dir string) (targets []target, err error) {
	for loops := 1; loops <= 4; loops *= 2 {
		setting := fmt.Sprint("server.loops=", loops)
		if targets, err = b.addNodes(ctx, targets, dir, setting, 1, setting); err != nil {
			return targets, err
		}
		targets[len(targets)-1].clients = 16
	}
	return targets, nil
}

// startSecurePair starts one redis-server and one node with TLS.
func (b *bench) startSecurePair(ctx context.Context, dir string) ([]target, error) {
	cert, key, err := lab.WriteCertificate(b.dir, "127.0.0.1")
	if err != nil {
		return nil, err
	}
	free, err := lab.FreeAddresses(&lab.Host{}, 1)
	if err != nil {
		return nil, err
	}
	_, port, _ := net.SplitHostPort(free[0])
	redis, err := harness.StartRedis(ctx, dir, "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no")
	if err != nil {
		return nil, err
	}
	reference := redisTarget("redis, TLS", redis)
	reference.address, reference.secure = free[0], true
	return b.addSecureNodes(ctx, []target{reference}, dir, 1)
}

// startSecureClusters starts three nodes without TLS, and three with it.
func (b *bench) startSecureClusters(ctx context.Context, dir string) ([]target, error) {
	targets, err := b.addNodes(ctx, nil, dir, "kvstore", 3)
	if err != nil {
		return targets, err
	}
	return b.addSecureNodes(ctx, targets, dir, 3)
}

// addSecureNodes starts a cluster with TLS for clients and between nodes.
func (b *bench) addSecureNodes(ctx context.Context, targets []target, dir string, count int) ([]target, error) {
	cert, key, err := lab.WriteCertificate(dir, "127.0.0.1")
	if err == nil {
		targets, err = b.addNodes(ctx, targets, dir, "kvstore, TLS", count,
			"server.tls_cert="+cert, "server.tls_key="+key, "cluster.tls_cert="+cert, "cluster.tls_key="+key, "cluster.tls_ca="+cert)
		targets[len(targets)-1].secure = true
	}
	return targets, err
}
