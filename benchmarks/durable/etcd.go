//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

func etcdVersion(ctx context.Context) string {
	out, _ := exec.CommandContext(ctx, "etcd", "--version").Output() // the start reports a broken program
	return "etcd " + harness.Field(out, "etcd Version")
}

// startEtcd starts three members with default settings. All clients share one gRPC connection to
// the leader, as the goroutines of an application do.
func startEtcd(ctx context.Context, dir string, d *disks) (_ *cluster, err error) {
	addresses, err := lab.FreeAddresses(&lab.Host{}, 2*copies)
	if err != nil {
		return nil, err
	}
	forClients, forMembers := addresses[:copies], addresses[copies:]
	var members []string
	for i, address := range forMembers {
		members = append(members, fmt.Sprintf("e%d=http://%s", i+1, address))
	}
	c := &cluster{addresses: forClients, findLeader: func(ctx context.Context) (int, error) { return findEtcdLeader(ctx, forClients) }}
	defer func() {
		if err != nil {
			harness.Kill(c.servers)
		}
	}()
	for i, member := range members {
		name, memberURL, _ := strings.Cut(member, "=")
		clientURL := "http://" + forClients[i]
		s := &lab.Server{Name: name, Host: &lab.Host{}, Dir: filepath.Join(dir, name)}
		s.Command = []string{"etcd", "--name=" + name, "--data-dir=data", "--initial-cluster=" + strings.Join(members, ","),
			"--listen-client-urls=" + clientURL, "--advertise-client-urls=" + clientURL,
			"--listen-peer-urls=" + memberURL, "--initial-advertise-peer-urls=" + memberURL}
		if err := d.provide(s.Dir); err != nil {
			return nil, err
		}
		if err := s.Start(); err != nil {
			return nil, err
		}
		c.servers = append(c.servers, s)
	}
	var leader int
	if err := c.servers[0].Await(ctx, "the members have a leader", func() bool {
		leader, err = c.findLeader(ctx)
		return err == nil
	}); err != nil {
		return nil, err
	}
	if c.etcd, err = dialEtcd(forClients[leader]); err != nil {
		return nil, err
	}
	c.close = func() {
		_ = c.etcd.Close() // the members end anyway
		harness.Kill(c.servers)
	}
	return c, nil
}

func dialEtcd(address string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
}

// findEtcdLeader returns the index of the member that says that it leads.
func findEtcdLeader(ctx context.Context, addresses []string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for i, address := range addresses {
		client, err := dialEtcd(address)
		if err != nil {
			continue
		}
		status, err := client.Status(ctx, address)
		_ = client.Close() // it has done its work
		if err == nil && status.Leader == status.Header.MemberId {
			return i, nil
		}
	}
	return 0, errors.New("no member of etcd says that it leads")
}

// put writes one key with Put, or several keys in one Txn.
func put(ctx context.Context, client *clientv3.Client, keys []string) error {
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	puts := make([]clientv3.Op, len(keys))
	for i, key := range keys {
		puts[i] = clientv3.OpPut(key, drawValue())
	}
	request := puts[0]
	if len(puts) > 1 {
		request = clientv3.OpTxn(nil, puts, nil)
	}
	_, err := client.Do(ctx, request)
	if reply, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		return refusal(harness.ErrorKind(reply))
	}
	return err
}
