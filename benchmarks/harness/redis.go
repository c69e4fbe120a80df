//go:build linux

package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvstore/tests/lab"
)

// askWithin bounds the time of one question to a server that is expected to answer.
const askWithin = 5 * time.Second

// Redis is one redis-server, or the servers of a Redis Cluster. They sync their logs every second,
// as kvstore does with EverySecond, and write no snapshots.
type Redis struct {
	Servers   []*lab.Server
	Addresses []string // of the servers, in the same order

	dir      string
	newHost  func() (*lab.Host, error)
	settings []string
	replicas bool
}

// Loopback returns the host whose servers listen on the loopback interface.
func Loopback() (*lab.Host, error) { return &lab.Host{}, nil }

// StartRedis starts one redis-server on the loopback interface.
func StartRedis(ctx context.Context, dir string, settings ...string) (*Redis, error) {
	r := &Redis{dir: dir, newHost: Loopback, settings: settings}
	if err := r.Add(ctx); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// StartRedisCluster starts a Redis Cluster and returns when it serves all slots. The masters come
// first in Servers. newHost returns the host for a server: it is Loopback, or Add of a lab.Net.
func StartRedisCluster(ctx context.Context, newHost func() (*lab.Host, error), dir string, masters, replicas int, settings ...string) (*Redis, error) {
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	r := &Redis{dir: dir, newHost: newHost, settings: append(settings, "--cluster-enabled", "yes"), replicas: replicas > 0}
	err := r.create(ctx, masters, replicas)
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Redis) create(ctx context.Context, masters, replicas int) error {
	for range masters * (1 + replicas) {
		if err := r.Add(ctx); err != nil {
			return err
		}
	}
	create := append([]string{"create"}, r.Addresses...)
	if err := RedisCluster(ctx, append(create, "--cluster-replicas", strconv.Itoa(replicas), "--cluster-yes")...); err != nil {
		return err
	}
	return r.AwaitWhole(ctx)
}

// Add starts one more server, which is in no cluster yet, and returns when it answers.
func (r *Redis) Add(ctx context.Context) error {
	host, err := r.newHost()
	if err != nil {
		return err
	}
	addresses, err := lab.FreeAddresses(host, 2)
	if err != nil {
		return err
	}
	_, bus, _ := net.SplitHostPort(addresses[1])
	s := &lab.Server{Name: fmt.Sprintf("redis-%d", len(r.Servers)+1), Host: host}
	s.Dir = filepath.Join(r.dir, s.Name)
	flags := []string{"--cluster-port", bus, "--protected-mode", "no", "--appendonly", "yes", "--appendfsync", "everysec"}
	if err := s.RunRedis(ctx, addresses[0], append(flags, r.settings...)...); err != nil {
		return err
	}
	r.Servers, r.Addresses = append(r.Servers, s), append(r.Addresses, addresses[0])
	return nil
}

// AwaitWhole waits until every server knows all others and sees all slots served, and until masters
// and replicas are connected.
func (r *Redis) AwaitWhole(ctx context.Context) error {
	for i, s := range r.Servers {
		err := s.Await(ctx, "it is in the cluster", func() bool {
			cluster, err1 := Ask(r.Addresses[i], "cluster", "info")
			replication, err2 := Ask(r.Addresses[i], "info", "replication")
			info := []byte(cluster.Text + "\n" + replication.Text)
			return errors.Join(err1, err2) == nil && Field(info, "cluster_state") == "ok" && Field(info, "cluster_slots_ok") == "16384" &&
				Field(info, "cluster_known_nodes") == strconv.Itoa(len(r.Servers)) &&
				(!r.replicas || Field(info, "master_link_status") == "up" || strings.Contains(Field(info, "slave0"), "state=online"))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Close kills the servers.
func (r *Redis) Close() { Kill(r.Servers) }

// RedisCluster runs redis-cli --cluster.
func RedisCluster(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "redis-cli", append([]string{"--cluster"}, args...)...).CombinedOutput()
	if err != nil {
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		return fmt.Errorf("redis-cli --cluster %s: %w: %s", strings.Join(args, " "), err, lines[len(lines)-1])
	}
	return nil
}

// Ask sends one command over a connection of its own. An error reply is an error too.
func Ask(address string, command ...string) (lab.Reply, error) {
	c := lab.Client{Addresses: []string{address}, DialWithin: askWithin, ReplyWithin: askWithin}
	defer c.Close()
	return c.Do(command...)
}
