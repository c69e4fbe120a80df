//go:build linux

package harness

import (
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"time"

	"kvstore/server/relay"
	"kvstore/tests/lab"
)

// Starter starts one server below a directory, and returns it with its address.
type Starter func(ctx context.Context, dir string, args ...string) (*lab.Server, string, error)

// StartOneRedis is StartRedis as a Starter.
func StartOneRedis(ctx context.Context, dir string, args ...string) (*lab.Server, string, error) {
	r, err := StartRedis(ctx, dir, append(args, "--repl-diskless-sync-delay", "0")...)
	if err != nil {
		return nil, "", err
	}
	return r.Servers[0], r.Addresses[0], nil
}

// StartWithoutRewrites starts a Redis that never rewrites its log. One rewrite would outweigh all rounds, which write
// only a small part of the data.
func StartWithoutRewrites(ctx context.Context, dir string, args ...string) (*lab.Server, string, error) {
	return StartOneRedis(ctx, dir, append(args, "--auto-aof-rewrite-percentage", "0")...)
}

// AwaitReplica follows the writes of a client of Redis, which then knows that two servers have them.
var AwaitReplica = []string{"WAIT", "1", "0"}

// Replicated is a master of Redis or Kvrocks with its replicas.
type Replicated struct {
	Servers []*lab.Server // the master is the first
	Address string        // of the master

	relay *relay.Relay // between the replicas and the master; nil without a delay
}

// StartReplicated starts a master and some replicas, and returns when all of them follow. Their links have a delay in
// each direction.
func StartReplicated(ctx context.Context, start Starter, dir string, replicas int, delay time.Duration) (*Replicated, error) {
	master, address, err := start(ctx, filepath.Join(dir, "master"))
	if err != nil {
		return nil, err
	}
	r := &Replicated{Servers: []*lab.Server{master}, Address: address}
	if delay > 0 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			r.Close()
			return nil, err
		}
		r.relay, address = relay.Start(l, r.Address, func(io.Reader) time.Duration { return delay }), l.Addr().String()
	}
	for i := range replicas {
		if err := r.addReplica(ctx, start, filepath.Join(dir, fmt.Sprint("replica ", i+1)), address); err != nil {
			r.Close()
			return nil, err
		}
	}
	return r, nil
}

func (r *Replicated) addReplica(ctx context.Context, start Starter, dir, master string) error {
	s, address, err := start(ctx, dir)
	if err != nil {
		return err
	}
	r.Servers = append(r.Servers, s)
	host, port, _ := net.SplitHostPort(master)
	if _, err := Ask(address, "slaveof", host, port); err != nil {
		return err
	}
	return s.Await(ctx, "it follows its master", func() bool {
		reply, err := Ask(address, "info", "replication")
		return err == nil && Field([]byte(reply.Text), "master_link_status") == "up"
	})
}

// Close kills the servers.
func (r *Replicated) Close() {
	if Kill(r.Servers); r.relay != nil {
		r.relay.Close()
	}
}
