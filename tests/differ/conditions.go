package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"kvstore/tests/lab"
)

// condition is the state of the cluster during a story.
type condition string

const (
	idle      condition = "idle"
	busy      condition = "busy"      // other clients write other keys
	full      condition = "full"      // they keep a cache at its limit, which evicts keys with a deadline
	restarted condition = "restarted" // all nodes were stopped, and are back
	failover  condition = "failover"  // the leader was killed before the first stories
	down      condition = "down"      // a node is killed during the first stories
	paused    condition = "paused"    // one node stands still at times
	shaken    condition = "shaken"    // any nodes do, at times two, so requests time out
	filling   condition = "filling"   // a node has lost its disk
)

var conditions = []condition{idle, busy, full, restarted, failover, down, paused, shaken, filling}

// slowFill and quickFill are values of transfer.rate.
const slowFill, quickFill = "64KiB", "256MiB"

func (c *cluster) lacksNode() bool { return c.condition == down || c.condition == failover }

func (c *cluster) isFilled() bool { return figure(c.victim, "repair_partitions_filling") == 0 }

// leave makes the cluster idle.
func (c *cluster) leave() error {
	c.stop()
	last := c.condition
	c.stop, c.condition = func() {}, idle
	switch last {
	case idle, busy, restarted:
		return nil
	case full:
		return c.limitCache(0)
	case down, failover:
		defer c.faults.begin(c.victim.Name)()
		if err := c.victim.Start(); err != nil {
			return err
		}
	case filling:
		defer c.faults.begin(c.victim.Name)()
	}
	return c.recover()
}

// enter begins a condition of an idle cluster. The loss of a node is over as a fault once the node has ended.
func (c *cluster) enter(next condition) error {
	if c.victim = c.serving()[0]; next == failover || rand.IntN(3) == 0 {
		c.victim = c.leader()
	}
	kill := func() {
		defer c.faults.begin(c.victim.Name)()
		c.victim.Kill()
	}
	switch c.condition = next; next {
	case busy:
		c.stop = beside(c.load(counts), c.load(counts))
	case full:
		return c.fillCache()
	case restarted:
		return c.restart()
	case failover:
		time.Sleep(catchUp) // so both other replicas have all values
		kill()
	case down:
		c.stop = beside(func(ctx context.Context) {
			sleep(ctx, rand.N(200*time.Millisecond))
			kill()
		})
	case paused:
		c.stop = beside(c.pause(c.victim))
	case shaken:
		c.stop = beside(c.pause(c.nodes...), c.pause(c.nodes...))
	case filling:
		c.stop = c.faults.begin(c.victim.Name)
		return c.replaceDisk()
	}
	return nil
}

// beside runs tasks until stop is called.
func beside(tasks ...func(context.Context)) (stop func()) {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func() { cancel(); running.Wait() }
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// pause returns a task that stops one of some nodes after another, for up to twice the timeout of a write.
func (c *cluster) pause(nodes ...*lab.Node) func(context.Context) {
	return func(ctx context.Context) {
		for ; ctx.Err() == nil; sleep(ctx, rand.N(4*time.Second)) {
			n := nodes[rand.IntN(len(nodes))]
			end := c.faults.begin(n.Name)
			_ = n.Signal(syscall.SIGSTOP) // checkAlive reports a node that has ended
			sleep(ctx, rand.N(2*time.Second))
			_ = n.Signal(syscall.SIGCONT)
			end()
		}
	}
}

// load returns a task that writes at one node, in bursts that leave the processors some time.
func (c *cluster) load(burst func() [][]string) func(context.Context) {
	n := c.serving()[0]
	return func(ctx context.Context) {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			if err := do(n, burst()...); err != nil {
				select {
				case c.failed <- err:
				default:
				}
			}
		}
	}
}

func counts() (calls [][]string) {
	for range 50 {
		n := strconv.Itoa(rand.IntN(100))
		calls = append(calls, []string{"INCR", "count" + n}, []string{"HSET", "hash" + n, n, n})
	}
	return calls
}

func cachedPages() (calls [][]string) {
	for range 4 {
		calls = append(calls, []string{"SET", fmt.Sprint("page", rand.Uint32()), letters(16 << 10), "EX", "3600"})
	}
	return calls
}

// fillCache sets a limit, and writes until the nodes evict. The limit has room for the keys without a deadline.
func (c *cluster) fillCache() error {
	before, err := measure(c.nodes)
	if err = errors.Join(err, c.limitCache(12<<20)); err != nil {
		return err
	}
	c.stop = beside(c.load(cachedPages))
	for end := time.Now().Add(lab.Patience); time.Now().Before(end); {
		var calls [][]string
		for range 8 {
			calls = append(calls, cachedPages()...)
		}
		if err := do(c.nodes[0], calls...); err != nil {
			return err
		}
		if now, err := measure(c.nodes); err != nil || now.growth(before, evictions) > 0 {
			return err
		}
	}
	return errors.New("a full cache evicts nothing")
}

func (c *cluster) limitCache(size int) (err error) {
	for _, n := range c.nodes {
		err = errors.Join(err, do(n, []string{"CONFIG", "SET", "maxmemory", strconv.Itoa(size)}))
	}
	return err
}

// restart stops or kills all nodes, and starts them again.
func (c *cluster) restart() (err error) {
	time.Sleep(catchUp) // so all replicas have all values
	defer c.faults.begin(everyNode)()
	if isCovered() || rand.IntN(2) == 0 {
		err = c.shutDown()
	}
	for _, n := range c.nodes {
		n.Kill()
	}
	for _, n := range c.nodes {
		err = errors.Join(err, n.Start())
	}
	if err != nil {
		return err
	}
	return c.recover()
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
