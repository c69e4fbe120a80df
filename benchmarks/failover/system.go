//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	dialWithin  = 200 * time.Millisecond
	replyWithin = 500 * time.Millisecond
	// slotsEvery bounds how often the clients of Redis read the map of the slots during an outage.
	slotsEvery = 10 * time.Millisecond
)

// systemType is a kind of cluster to measure.
type systemType struct {
	name   string
	outage time.Duration // how long a fault lasts
	start  func(ctx context.Context, n *lab.Net, program, dir string) (*system, error)
}

var systems = [...]systemType{
	{"profile", 5 * time.Second, kvstoreWith(harness.Leader, "cluster.profile=redis")},
	{"tls", 5 * time.Second, startWithTLS},
	{"kvstore", 5 * time.Second, kvstoreWith(secondNode, harness.Dynamo)},
	{"sentinel", 8 * time.Second, startSentinels},
	{"redis", 35 * time.Second, redisWith(15 * time.Second)},
	{"redis-1s", 8 * time.Second, redisWith(time.Second)},
}

// system is a cluster that loses one of its servers, the victim.
type system struct {
	servers    []*lab.Server
	victim     *lab.Server
	newClient  func(number int) harness.Client
	prepare    func(ctx context.Context) error // before a graceful restart of the victim
	awaitWhole func(ctx context.Context) error // until all servers take part again
	close      func()
}

// kvstoreWith returns a function that starts three nodes. victim chooses the index of one.
func kvstoreWith(victim func([]*lab.Node) (int, error), settings ...string) func(context.Context, *lab.Net, string, string) (*system, error) {
	return func(ctx context.Context, n *lab.Net, program, dir string) (*system, error) {
		nodes, err := n.Cluster(ctx, program, dir, 3, settings...)
		kill := func() {
			for _, n := range nodes {
				n.Kill()
			}
		}
		var lost int
		if err == nil {
			lost, err = victim(nodes)
		}
		if err != nil {
			kill()
			return nil, err
		}
		var servers []*lab.Server
		for _, node := range nodes {
			servers = append(servers, &node.Server)
		}
		return &system{
			servers:    servers,
			victim:     servers[lost],
			newClient:  clientsOf(nodes),
			prepare:    func(context.Context) error { return nil },
			awaitWhole: func(ctx context.Context) error { return lab.AwaitWhole(ctx, nodes) },
			close:      kill,
		}, nil
	}
}

// startWithTLS gives clients a port of their own. The usual one stays plain for the questions of this program.
func startWithTLS(ctx context.Context, n *lab.Net, program, dir string) (*system, error) {
	const port = ":6380"
	settings, err := lab.SettingsForTLS(dir)
	if err != nil {
		return nil, err
	}
	var addresses []string
	leader := func(nodes []*lab.Node) (int, error) {
		for _, node := range nodes {
			addresses = append(addresses, node.Host.IP+port)
		}
		return harness.Leader(nodes)
	}
	s, err := kvstoreWith(leader, append(settings, "cluster.profile=redis", "server.listen="+port, "server.listen_plain=:6379")...)(ctx, n, program, dir)
	if err != nil {
		return nil, err
	}
	s.newClient = func(number int) harness.Client {
		return &lab.Client{Addresses: addresses, At: number, DialWithin: dialWithin, ReplyWithin: replyWithin, IsSecure: true}
	}
	return s, nil
}

func secondNode([]*lab.Node) (int, error) { return 1, nil }

// clientsOf returns a function that makes clients of some nodes.
func clientsOf(nodes []*lab.Node) func(number int) harness.Client {
	return func(number int) harness.Client {
		return &lab.Client{Addresses: lab.Addresses(nodes), At: number, DialWithin: dialWithin, ReplyWithin: replyWithin}
	}
}

func startSentinels(ctx context.Context, n *lab.Net, _, dir string) (*system, error) {
	s, err := harness.StartSentinels(ctx, n, dir, time.Second)
	if err != nil {
		return nil, err
	}
	return &system{
		servers:    s.Servers,
		victim:     s.Servers[0],
		newClient:  func(number int) harness.Client { return s.NewClient(number, dialWithin, replyWithin) },
		prepare:    s.FailOver,
		awaitWhole: s.AwaitWhole,
		close:      s.Close,
	}, nil
}

// redisWith returns a function that starts a Redis Cluster with a cluster-node-timeout.
func redisWith(timeout time.Duration) func(context.Context, *lab.Net, string, string) (*system, error) {
	return func(ctx context.Context, n *lab.Net, _, dir string) (*system, error) {
		r, err := harness.StartRedisCluster(ctx, n.Add, dir, 3, 1, "--cluster-node-timeout", strconv.FormatInt(timeout.Milliseconds(), 10))
		if err != nil {
			return nil, err
		}
		slots, err := harness.NewSlots(r.Addresses, slotsEvery, dialWithin, replyWithin)
		if err != nil {
			r.Close()
			return nil, err
		}
		return &system{
			servers:    r.Servers,
			victim:     r.Servers[0],
			newClient:  func(int) harness.Client { return slots.NewClient() },
			prepare:    func(ctx context.Context) error { return failOver(ctx, r) },
			awaitWhole: r.AwaitWhole,
			close:      func() { slots.Close(); r.Close() },
		}, nil
	}
}

// failOver makes the replica of the first server the master.
func failOver(ctx context.Context, r *harness.Redis) error {
	replication := func(i int, field string) string {
		info, _ := harness.Ask(r.Addresses[i], "info", "replication") // without an answer there is no field
		return harness.Field([]byte(info.Text), field)
	}
	for i, s := range r.Servers {
		if replication(i, "role") == "slave" && replication(i, "master_host") == r.Servers[0].Host.IP {
			if _, err := harness.Ask(r.Addresses[i], "cluster", "failover"); err != nil {
				return fmt.Errorf("CLUSTER FAILOVER: %w", err)
			}
			return s.Await(ctx, "it is the master", func() bool { return replication(i, "role") == "master" })
		}
	}
	return errors.New("the first master has no replica")
}
