package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvstore/tests/costs"
	"kvstore/tests/lab"
)

const (
	// turns is how often an operation runs in one attempt.
	turns = 20 * costs.Round
	// settleFor is the time in which nodes compare all partitions, after a start or a loss.
	settleFor = 15 * time.Second
	// idleFor is how long the work of an idle cluster is counted. Its timers fire a few times in it.
	idleFor = 3 * time.Second
)

// cluster is real nodes of one program, and their client.
type cluster struct {
	dir    string
	nodes  []*lab.Node // those that run
	client *lab.Conn
	tags   costs.Tags
	turn   int
	idle   counts
}

// countsDir is where all nodes write their counters.
func (c *cluster) countsDir() string { return filepath.Join(c.dir, "counts") }

// start starts the nodes, and prepares the keys of all operations. The caller calls stop, also after an error.
func (c *cluster) start(ctx context.Context, program, mode string) (err error) {
	if err := os.MkdirAll(c.countsDir(), 0o755); err != nil {
		return err
	}
	addresses, err := lab.FreeAddresses(nil, 4*costs.Nodes)
	if err != nil {
		return err
	}
	// Nodes that found their cluster together have the replicas of partitions in all orders.
	join := "cluster.join=" + strings.Join(addresses[:costs.Nodes], ",")
	for i := range costs.Nodes {
		gossip, own := addresses[i], addresses[costs.Nodes+3*i:]
		n := &lab.Node{Client: own[0], Admin: own[1]}
		n.Name, n.Dir, n.Env = fmt.Sprint("n", i), filepath.Join(c.dir, strconv.Itoa(i)), []string{"GOCOVERDIR=" + c.countsDir()}
		n.Configure(program, gossip, own[2], "cluster.profile=dynamo", "replication.mode="+mode, "server.loops=1", join)
		if err := n.Start(); err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
	}
	if err := lab.AwaitWhole(ctx, c.nodes); err != nil {
		return err
	}
	if c.client, err = lab.Dial(c.nodes[0].Client, lab.Patience); err != nil {
		return err
	}
	if c.tags, err = costs.FindTags(c.place); err != nil {
		return err
	}
	for _, o := range costs.Operations() {
		if err := c.send(o.Preparation(c.tags)); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) stop() {
	if c.client != nil {
		c.client.Close()
	}
	for _, n := range c.nodes {
		n.Kill()
	}
}

// place returns the partition and the replicas of a key, or no replicas if the node does not say.
func (c *cluster) place(key string) (partition int, replicas []int) {
	reply, err := c.client.Do(lab.Patience, "quorum", "key", key)
	if err != nil || reply.Error {
		return 0, nil
	}
	partition, _ = strconv.Atoi(reply.Items[3].Text)
	for _, replica := range reply.Items[7].Items {
		replicas = append(replicas, int(replica.Items[3].Text[1]-'0')) // its name
	}
	return partition, replicas
}

// settle kills the last node if it is to be down, and waits until all keys have leaders. Then it counts the idle work.
func (c *cluster) settle(ctx context.Context, down bool) (err error) {
	rest := func(d time.Duration) error {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
		return ctx.Err()
	}
	if down {
		c.nodes[costs.Nodes-1].Kill()
		c.nodes = c.nodes[:costs.Nodes-1]
		if err := rest(settleFor); err != nil {
			return err
		}
	}
	for _, o := range costs.Operations() {
		if err := c.repeat(o, costs.Round); err != nil {
			return err
		}
	}
	if err := rest(settleFor); err != nil {
		return err
	}
	c.idle, err = c.count(ctx, func() error { return rest(idleFor) })
	return err
}

func (c *cluster) measure(ctx context.Context, o costs.Operation) (path, error) {
	busy, err := c.count(ctx, func() error { return c.repeat(o, turns) })
	return pathOf(busy, c.idle, turns), err
}

func (c *cluster) repeat(o costs.Operation, times int) error {
	for range times {
		if err := c.send(o.Commands(c.tags, c.turn)); err != nil {
			return err
		}
		c.turn++
	}
	return nil
}

func (c *cluster) send(commands [][]string) error {
	replies, err := c.client.Pipeline(lab.Patience, commands...)
	for i, reply := range replies {
		if reply.Error {
			return fmt.Errorf("%s: %s", commands[i][0], reply.Text)
		}
	}
	return err
}

// count returns the blocks that have run during work.
func (c *cluster) count(ctx context.Context, work func() error) (counts, error) {
	if err := c.dump(ctx); err != nil {
		return counts{}, err
	}
	began := time.Now()
	if err := work(); err != nil {
		return counts{}, err
	}
	if err := c.dump(ctx); err != nil {
		return counts{}, err
	}
	took, file := time.Since(began), filepath.Join(c.dir, "counts.txt")
	if out, err := exec.CommandContext(ctx, "go", "tool", "covdata", "textfmt", "-i", c.countsDir(), "-o", file).CombinedOutput(); err != nil {
		return counts{}, fmt.Errorf("convert the counts: %w\n%s", err, out)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return counts{}, err
	}
	return parseCounts(string(text), took)
}

// dump replaces the files of counters by those since the last dump.
func (c *cluster) dump(ctx context.Context) error {
	for _, pattern := range []string{"covcounters.*", "done.*"} {
		files, _ := filepath.Glob(filepath.Join(c.countsDir(), pattern)) // the pattern is valid
		for _, file := range files {
			if err := os.Remove(file); err != nil {
				return err
			}
		}
	}
	for _, n := range c.nodes {
		if err := n.Signal(syscall.SIGUSR1); err != nil {
			return err
		}
	}
	for _, n := range c.nodes {
		err := n.Await(ctx, "it has written its counters", func() bool {
			_, err := os.Stat(filepath.Join(c.countsDir(), fmt.Sprint("done.", n.Pid())))
			return err == nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
