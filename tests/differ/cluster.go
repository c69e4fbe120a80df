package main

import (
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvstore/tests/lab"
)

// condition is the state of the cluster during a story.
type condition string

const (
	idle    condition = "idle"
	busy    condition = "busy"    // other clients write other keys
	down    condition = "down"    // a node is killed during the first stories
	paused  condition = "paused"  // nodes stand still, at times two, so leaders change and requests time out
	filling condition = "filling" // a node has lost its disk
)

var conditions = []condition{idle, busy, down, paused, filling}

// size leaves a node that is no replica of a key.
const size = 4

// settings make tables, repairs and the collection of tombstones happen within seconds.
var settings = []string{
	"replication.mode=strict", "cluster.partitions=16", "storage.memtable_size=1MiB", "storage.cache_size=1MiB",
	"repair.period=3s", "repair.tombstone_age=2s", "server.loops=1", "server.ordered_pipelines=true",
}

// slowFill and quickFill are values of transfer.rate.
const slowFill, quickFill = "64KiB", "256MiB"

// cluster is the cluster under test.
type cluster struct {
	nodes     []*lab.Node
	condition condition
	victim    *lab.Node // the node that is down or being filled
	stop      func()    // ends what runs beside the stories
}

func startCluster(program, dir string) (*cluster, error) {
	c := &cluster{condition: idle, stop: func() {}}
	addresses, err := lab.FreeAddresses(nil, 4*size)
	if err != nil {
		return c, err
	}
	join := "cluster.join=" + strings.Join(addresses[:size], ",")
	for i := range size {
		name := "n" + strconv.Itoa(i+1)
		n := &lab.Node{Server: lab.Server{Name: name, Dir: filepath.Join(dir, name)}, Client: addresses[size+i], Admin: addresses[2*size+i]}
		n.Configure(program, addresses[i], addresses[3*size+i], append(slices.Clip(settings), join)...)
		if err := n.Start(); err != nil {
			return c, err
		}
		c.nodes = append(c.nodes, n)
	}
	return c, c.recover()
}

func (c *cluster) close() {
	c.stop()
	for _, n := range c.nodes {
		n.Kill()
	}
}

// serving returns the nodes that clients use, in a random order.
func (c *cluster) serving() []*lab.Node {
	nodes := slices.DeleteFunc(slices.Clone(c.nodes), func(n *lab.Node) bool { return c.condition == down && n == c.victim })
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// checkAlive returns an error if a node has ended by itself.
func (c *cluster) checkAlive() error {
	for _, n := range c.serving() {
		if !n.Running() {
			return fmt.Errorf("%s has ended: %v", n.Name, n.Err())
		}
	}
	return nil
}

// enter ends the present condition, and begins another one.
func (c *cluster) enter(next condition) error {
	c.stop()
	if c.stop = func() {}; c.condition == down && next != filling {
		if err := c.victim.Start(); err != nil {
			return err
		}
	}
	if c.condition != down || next != filling {
		if err := c.recover(); err != nil {
			return err
		}
		c.victim = c.nodes[rand.IntN(size)]
	}
	if next == filling {
		_ = c.pushToDisk() // without data the fill only ends sooner
	}
	switch c.condition = next; next {
	case busy:
		c.beside(c.load, c.load)
	case down:
		c.beside(func(ctx context.Context) {
			sleep(ctx, rand.N(200*time.Millisecond))
			c.victim.Kill()
		})
	case paused:
		c.beside(c.pause, c.pause)
	case filling:
		return c.replaceDisk()
	}
	return nil
}

// beside runs tasks until the condition ends.
func (c *cluster) beside(tasks ...func(context.Context)) {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	c.stop = func() { cancel(); running.Wait() }
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// pause stops nodes for up to twice the timeout of a write.
func (c *cluster) pause(ctx context.Context) {
	for ; ctx.Err() == nil; sleep(ctx, rand.N(4*time.Second)) {
		n := c.nodes[rand.IntN(size)]
		if n.Signal(syscall.SIGSTOP) != nil {
			return // checkAlive reports the node
		}
		sleep(ctx, rand.N(2*time.Second))
		_ = n.Signal(syscall.SIGCONT)
	}
}

// load writes a few keys at one node, in bursts that leave the processors some time.
func (c *cluster) load(ctx context.Context) {
	const burst, rest = 100, 20 * time.Millisecond
	conn, err := connect(c.nodes[rand.IntN(size)], otherDB)
	if err != nil {
		return
	}
	defer conn.Close()
	for ; ctx.Err() == nil && err == nil; time.Sleep(rest) {
		var calls [][]string
		for range burst / 2 {
			n := strconv.Itoa(rand.IntN(burst))
			calls = append(calls, []string{"INCR", "count" + n}, []string{"HSET", "hash" + n, n, n})
		}
		_, err = conn.Pipeline(lab.Patience, calls...)
	}
}

// replaceDisk restarts the victim without its data. It is filled slowly.
func (c *cluster) replaceDisk() error {
	c.victim.Kill()
	if err := os.RemoveAll(filepath.Join(c.victim.Dir, "data")); err != nil {
		return err
	}
	command := c.victim.Command
	defer func() { c.victim.Command = command }()
	c.victim.Command = append(slices.Clip(command), "--transfer.rate="+slowFill)
	if err := c.victim.Start(); err != nil {
		return err
	}
	return c.awaitWhole()
}

func (c *cluster) awaitWhole() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*lab.Patience)
	defer cancel()
	if err := lab.AwaitWhole(ctx, c.nodes); err != nil {
		return err
	}
	return c.nodes[0].Await(ctx, "it takes the scripts", func() bool { return do(c.nodes[0], loading...) == nil })
}

// recover waits until the cluster can lose a node again.
func (c *cluster) recover() error {
	c.condition = idle
	if err := c.awaitWhole(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*lab.Patience)
	defer cancel()
	for _, n := range c.nodes {
		isFilled := func() bool {
			return do(n, []string{"CONFIG", "SET", "transfer.rate", quickFill}) == nil && figure(n, "repair_partitions_filling") == 0
		}
		if err := n.Await(ctx, "it is filled", isFilled); err != nil {
			return err
		}
	}
	return lab.AwaitHanded(ctx, c.nodes)
}

// isAsWanted reports whether the condition still holds. A fill ends by itself.
func (c *cluster) isAsWanted() bool {
	return c.condition != filling || figure(c.victim, "repair_partitions_filling") != 0
}

// pushToDisk writes until each serving node has made a table of its memtable.
func (c *cluster) pushToDisk() error {
	const valueSize, perWrite, maxWrites = 64 << 10, 8, 20
	nodes, before := c.serving(), map[*lab.Node]int{}
	for _, n := range nodes {
		before[n] = figure(n, "storage_flushes")
	}
	value := make([]byte, valueSize)
	for i := range maxWrites {
		calls := [][]string{{"SELECT", otherDB}}
		for j := range perWrite {
			crand.Read(value)
			calls = append(calls, []string{"SET", fmt.Sprint("filler", (i*perWrite+j)%32), string(value)})
		}
		if err := do(nodes[0], calls...); err != nil {
			return err
		}
		if !slices.ContainsFunc(nodes, func(n *lab.Node) bool { return figure(n, "storage_flushes") <= before[n] }) {
			return nil
		}
	}
	return errors.Join(errDisturbed, errors.New("a node has made no table"))
}

// do sends commands on a new connection, and returns an error unless all succeed.
func do(n *lab.Node, calls ...[]string) error {
	c, err := connect(n, "0")
	if err != nil {
		return err
	}
	defer c.Close()
	return expectSuccess(c.Conn, calls...)
}

// figure returns a number of INFO, or -1.
func figure(n *lab.Node, name string) int {
	c, err := connect(n, "0")
	if err != nil {
		return -1
	}
	defer c.Close()
	info, _ := c.Do(lab.Patience, "INFO", "storage", "repair") // an error leaves no text
	_, rest, _ := strings.Cut(info.Text, "\n"+name+":")
	number := -1
	fmt.Sscan(rest, &number)
	return number
}
