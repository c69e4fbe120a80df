//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// quietEvery is how often a new cluster is asked whether its partitions still move.
const quietEvery = 50 * time.Millisecond

// fleet is a cluster and its clients. A machine is a node, or a master of Redis with two replicas.
type fleet struct {
	servers   []*lab.Server  // the machines have them in turns
	nodes     []*lab.Node    // nil for Redis
	addresses []string       // of each machine
	slots     *harness.Slots // nil if any machine takes any request
	pools     []*connectionPool
	close     func()
}

// machines returns the servers of each machine.
func (f *fleet) machines() [][]*lab.Server {
	machines := make([][]*lab.Server, len(f.addresses))
	for i, s := range f.servers {
		machines[i%len(machines)] = append(machines[i%len(machines)], s)
	}
	return machines
}

// startFleets starts and fills a cluster of each size. The caller closes them, even after an error.
func (b *bench) startFleets(ctx context.Context, store string) (fleets []*fleet, err error) {
	for _, size := range capacitySizes {
		b.say("capacity: %s, starting %d machines", store, size)
		f, err := b.startFleet(ctx, store, size)
		if err != nil {
			return fleets, err
		}
		fleets = append(fleets, f)
		f.makePools(ctx)
		if err := f.fill(); err != nil {
			return fleets, fmt.Errorf("fill %d machines: %w", size, err)
		}
	}
	for _, f := range fleets {
		if err := f.awaitSynced(ctx); err != nil {
			return fleets, err
		}
		if err := f.warm(); err != nil {
			return fleets, fmt.Errorf("warm %d machines: %w", len(f.addresses), err)
		}
	}
	return fleets, nil
}

// awaitSynced waits until the new nodes have compared their copies. That work belongs to no load.
func (f *fleet) awaitSynced(ctx context.Context) error {
	for _, n := range f.nodes {
		if err := n.Await(ctx, "its partitions are synced", func() bool {
			unsynced, err := harness.Metric(ctx, []*lab.Node{n}, "kvstore_partitions_unsynced")
			return err == nil && unsynced == 0
		}); err != nil {
			return err
		}
	}
	return nil
}

func closeFleets(fleets []*fleet) {
	for _, f := range fleets {
		if f.slots != nil {
			f.slots.Close()
		}
		f.close()
	}
}

func (b *bench) startFleet(ctx context.Context, store string, size int) (*fleet, error) {
	dir, err := os.MkdirTemp(b.dir, "capacity")
	if err != nil {
		return nil, err
	}
	var f *fleet
	if store == redisCluster {
		f, err = startRedisFleet(ctx, dir, size)
	} else {
		f, err = b.startKvstoreFleet(ctx, dir, store, size)
	}
	if err != nil || !hasClusterClients(store) {
		return f, err
	}
	if f.slots, err = harness.NewSlots(f.addresses, time.Second, lab.Patience, lab.Patience); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func (b *bench) startKvstoreFleet(ctx context.Context, dir, profile string, size int) (*fleet, error) {
	k, err := b.startNodes(ctx, b.program, dir, size, "cluster.profile="+profile, harness.Durable)
	if err != nil {
		return nil, err
	}
	for err == nil && !k.Quiet(ctx) {
		err = harness.Sleep(ctx, quietEvery)
	}
	if err != nil {
		k.Close()
		return nil, err
	}
	f := &fleet{servers: k.Servers(), nodes: k.Nodes, close: k.Close}
	for _, n := range k.Nodes {
		f.addresses = append(f.addresses, n.Client)
	}
	return f, nil
}

func startRedisFleet(ctx context.Context, dir string, size int) (*fleet, error) {
	r, err := harness.StartRedisCluster(ctx, harness.Loopback, dir, size, 2, "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0")
	if err != nil {
		return nil, err
	}
	return &fleet{servers: r.Servers, addresses: r.Addresses[:size], close: r.Close}, nil
}
