//go:build linux

package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	copies          = 3
	durableName     = "kvstore"
	everySecondName = "everysec"
)

// system is a column of the tables.
type system struct {
	name  string
	start func(ctx context.Context, dir string, d *disks) (*cluster, error)

	// Only peers have these fields.
	program string
	source  string // says where to get the program
	version func(context.Context) string
}

// cluster is the three servers of a system that runs. Its clients use the leader.
type cluster struct {
	name    string
	servers []*lab.Server
	close   func()

	// Only systems that elect their leader have these fields. Both are in the order of the servers.
	addresses  []string
	findLeader func(context.Context) (int, error)

	address string           // for clients with the protocol of Redis
	waits   bool             // they end each packet with awaitReplica
	etcd    *clientv3.Client // replaces these clients, unless it is nil
}

var peers = []system{
	{
		name: "redis", program: "redis-server", version: harness.RedisVersion,
		source: "`tests/conda redis-server=8.8 redis-server` installs it and prints its path",
		// A replica with appendfsync always flushes before it acknowledges, so WAIT covers its disk.
		start: replicated(harness.StartWithoutRewrites, "redis-1", "--appendfsync", "always"),
	},
	{
		name: "kvrocks", program: "kvrocks", version: harness.KvrocksVersion,
		source: "`tests/conda kvrocks=2.14 kvrocks` installs it and prints its path",
		// A worker blocks in each flush, so only the writes of different workers share a flush.
		start: replicated(harness.StartKvrocks, "kvrocks", "--rocksdb.write_options.sync", "yes",
			"--replication-group-sync", "yes", "--workers", strconv.Itoa(manyClients)),
	},
	{
		name: "etcd", program: "etcd", version: etcdVersion,
		source: "`go -C benchmarks/durable build -o DIR/etcd go.etcd.io/etcd/server/v3` builds it",
		start:  startEtcd,
	},
}

// versionsOf names the peers with their versions. It fails if a peer is not installed.
func versionsOf(ctx context.Context, peers []system) (string, error) {
	var versions []string
	for _, p := range peers {
		if _, err := exec.LookPath(p.program); err != nil {
			return "", fmt.Errorf("%s is not in the path: %s; `make bench-durable` provides all peers, and -peers selects some", p.program, p.source)
		}
		versions = append(versions, p.version(ctx))
	}
	return strings.Join(versions, ", "), nil
}

// startLoaded starts the servers, and writes the data of the application if they can serve it.
func (s system) startLoaded(ctx context.Context, dir string, d *disks) (*cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*lab.Patience)
	defer cancel()
	c, err := s.start(ctx, dir, d)
	if err != nil {
		return nil, err
	}
	if c.name = s.name; c.etcd != nil {
		return c, nil
	}
	if err := harness.LoadApplication(ctx, c.address, applicationKeys); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// replicated returns the start of a master with two replicas, whose clients wait for one replica.
// folder is the name that start gives to the directory of a server.
func replicated(start harness.Starter, folder string, settings ...string) func(context.Context, string, *disks) (*cluster, error) {
	return func(ctx context.Context, dir string, d *disks) (*cluster, error) {
		onDisk := func(ctx context.Context, dir string, args ...string) (*lab.Server, string, error) {
			if err := d.provide(filepath.Join(dir, folder)); err != nil {
				return nil, "", err
			}
			return start(ctx, dir, append(args, settings...)...)
		}
		r, err := harness.StartReplicated(ctx, onDisk, dir, copies-1, 0)
		if err != nil {
			return nil, err
		}
		return &cluster{servers: r.Servers, close: r.Close, address: r.Address, waits: true}, nil
	}
}

// kvstore returns three nodes with the profile redis, and with a setting for storage.fsync.
func (b *bench) kvstore(name, fsync string) system { return kvstoreOf(b.program, name, fsync) }

// kvstoreOf is kvstore for any build.
func kvstoreOf(program, name, fsync string) system {
	return system{name: name, start: func(ctx context.Context, dir string, d *disks) (*cluster, error) {
		for i := range copies {
			if err := d.provide(filepath.Join(dir, fmt.Sprint("n", i+1))); err != nil {
				return nil, err
			}
		}
		k, err := harness.StartKvstore(ctx, program, dir, copies, "cluster.profile=redis", fsync)
		if err != nil {
			return nil, err
		}
		leader, err := harness.Leader(k.Nodes)
		if err != nil {
			k.Close()
			return nil, err
		}
		return &cluster{
			servers: k.Servers(), close: k.Close, address: k.Nodes[leader].Client,
			addresses: lab.Addresses(k.Nodes), findLeader: func(context.Context) (int, error) { return harness.Leader(k.Nodes) },
		}, nil
	}}
}
