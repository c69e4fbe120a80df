//go:build linux

package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"kvstore/tests/lab"
)

// masterName is the name under which the Sentinels know the master.
const masterName = "main"

// Sentinels is a Redis with two replicas, and a Sentinel on the host of each. The first server begins as the master.
type Sentinels struct {
	*Redis
	watchers  []*lab.Server
	addresses []string // of the watchers
}

// StartSentinels returns when the Sentinels could fail over. They do so after a silence of downAfter.
func StartSentinels(ctx context.Context, n *lab.Net, dir string, downAfter time.Duration) (*Sentinels, error) {
	s := &Sentinels{Redis: &Redis{dir: dir, newHost: n.Add, settings: []string{"--repl-diskless-sync-delay", "0"}}}
	if err := s.start(ctx, downAfter); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Sentinels) start(ctx context.Context, downAfter time.Duration) error {
	if err := s.Add(ctx); err != nil {
		return err
	}
	ip, port, _ := net.SplitHostPort(s.Addresses[0]) // package lab has made it
	s.settings = append(s.settings, "--replicaof", ip, port)
	if err := errors.Join(s.Add(ctx), s.Add(ctx), s.awaitReplicas(ctx)); err != nil {
		return err
	}
	// After a split vote, the next one waits for twice the failover-timeout.
	config := fmt.Sprintf("sentinel monitor %[1]s %s %s 2\nsentinel down-after-milliseconds %[1]s %[4]d\nsentinel failover-timeout %[1]s %[4]d\n",
		masterName, ip, port, downAfter.Milliseconds())
	for _, server := range s.Servers {
		if err := s.watch(server, config); err != nil {
			return err
		}
	}
	return s.AwaitWhole(ctx)
}

// watch starts a Sentinel beside a server.
func (s *Sentinels) watch(server *lab.Server, config string) error {
	const port = "26379"
	w := &lab.Server{Name: server.Name + "-sentinel", Host: server.Host}
	w.Dir = filepath.Join(s.dir, w.Name)
	w.Command = []string{"redis-server", w.Dir + ".conf", "--sentinel", "--bind", w.Host.IP, "--port", port}
	if err := os.WriteFile(w.Dir+".conf", []byte(config), 0o600); err != nil {
		return err
	}
	s.watchers, s.addresses = append(s.watchers, w), append(s.addresses, net.JoinHostPort(w.Host.IP, port))
	return w.Start()
}

func (s *Sentinels) awaitReplicas(ctx context.Context) error {
	return s.Servers[0].Await(ctx, "two servers follow the third", func() bool {
		linked := 0
		for _, address := range s.Addresses {
			if info, err := Ask(address, "info", "replication"); err == nil && Field([]byte(info.Text), "master_link_status") == "up" {
				linked++
			}
		}
		return linked == 2
	})
}

// AwaitWhole waits until there is one master with two replicas, and each Sentinel knows the others.
func (s *Sentinels) AwaitWhole(ctx context.Context) error {
	for i, w := range s.watchers {
		err := w.Await(ctx, "it knows the other Sentinels", func() bool {
			others, err := Ask(s.addresses[i], "sentinel", "sentinels", masterName)
			return err == nil && len(others.Items) == 2
		})
		if err != nil {
			return err
		}
	}
	return s.awaitReplicas(ctx)
}

// FailOver makes a replica of the first server the master.
func (s *Sentinels) FailOver(ctx context.Context) error {
	if _, err := Ask(s.addresses[1], "sentinel", "failover", masterName); err != nil {
		return fmt.Errorf("SENTINEL FAILOVER: %w", err)
	}
	c := s.NewClient(1, askWithin, askWithin)
	defer c.Close()
	return s.watchers[1].Await(ctx, "it names another master", func() bool { return c.findMaster() == nil && c.String() != s.Addresses[0] })
}

// Close kills all processes.
func (s *Sentinels) Close() {
	Kill(s.watchers)
	s.Redis.Close()
}

// SentinelClient is a Client that asks a Sentinel for the master after each failure.
type SentinelClient struct {
	sentinel, master lab.Client
	hasFailed        bool
}

// NewClient returns a client with limits for a connection and a request. Its number chooses the first Sentinel to ask.
func (s *Sentinels) NewClient(number int, dial, reply time.Duration) *SentinelClient {
	return &SentinelClient{
		sentinel: lab.Client{Addresses: s.addresses, At: number, DialWithin: dial, ReplyWithin: reply},
		master:   lab.Client{Addresses: s.Addresses[:1], DialWithin: dial, ReplyWithin: reply},
	}
}

func (c *SentinelClient) findMaster() error {
	reply, err := c.sentinel.Do("sentinel", "get-master-addr-by-name", masterName)
	if err != nil {
		return err
	}
	if len(reply.Items) != 2 {
		return fmt.Errorf("a Sentinel names the master %v", reply)
	}
	c.master.Close()
	c.master.Addresses = []string{net.JoinHostPort(reply.Items[0].Text, reply.Items[1].Text)}
	return nil
}

// Do implements Client.
func (c *SentinelClient) Do(args ...string) (lab.Reply, error) {
	if c.hasFailed {
		if err := c.findMaster(); err != nil {
			return lab.Reply{}, err
		}
	}
	reply, err := c.master.Do(args...)
	c.hasFailed = err != nil
	return reply, err
}

func (c *SentinelClient) String() string { return c.master.String() }

// Close implements Client.
func (c *SentinelClient) Close() {
	c.sentinel.Close()
	c.master.Close()
}
