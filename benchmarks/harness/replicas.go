//go:build linux

package harness

import (
	"context"
	"fmt"
	"net"
	"path/filepath"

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

// StartReplicated starts a master and some replicas of Redis or Kvrocks, and returns when all of them follow. The
// master is the first server, and has the address.
func StartReplicated(ctx context.Context, start Starter, dir string, replicas int) (servers []*lab.Server, address string, err error) {
	defer func() {
		if err != nil {
			Kill(servers)
		}
	}()
	for i := range 1 + replicas {
		s, own, err := start(ctx, filepath.Join(dir, fmt.Sprint("copy ", i+1)))
		if err != nil {
			return servers, "", err
		}
		if servers = append(servers, s); i == 0 {
			address = own
			continue
		}
		host, port, _ := net.SplitHostPort(address)
		if _, err := Ask(own, "slaveof", host, port); err != nil {
			return servers, "", err
		}
		err = s.Await(ctx, "it follows its master", func() bool {
			reply, err := Ask(own, "info", "replication")
			return err == nil && Field([]byte(reply.Text), "master_link_status") == "up"
		})
		if err != nil {
			return servers, "", err
		}
	}
	return servers, address, nil
}
