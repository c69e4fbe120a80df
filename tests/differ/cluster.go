package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvstore/tests/lab"
)

// cluster is the cluster under test.
type cluster struct {
	setup     setup
	nodes     []*lab.Node
	condition condition
	victim    *lab.Node  // the node that is down, paused or being filled
	stop      func()     // ends what runs beside the stories
	failed    chan error // the errors of those tasks; they are dropped while it is full

	faults    faults
	unwatch   func()
	calm      metrics // of the last checkCalm, or nil
	calmAt    time.Time
	slowTurns int // of an empty loop in Lua that takes slowFor
}

// newNodes configures nodes that form a cluster.
func newNodes(program, dir string, size int, settings ...string) (nodes []*lab.Node, err error) {
	addresses, err := lab.FreeAddresses(nil, 4*size)
	if err != nil {
		return nil, err
	}
	if size > 1 {
		settings = append(slices.Clip(settings), "cluster.join="+strings.Join(addresses[:size], ","))
	}
	for i := range size {
		name := "n" + strconv.Itoa(i+1)
		n := &lab.Node{Server: lab.Server{Name: name, Dir: filepath.Join(dir, name)}, Client: addresses[size+i], Admin: addresses[2*size+i]}
		n.Configure(program, addresses[i], addresses[3*size+i], settings...)
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// startCluster returns a cluster that has to be closed, also after an error.
func startCluster(program, dir string, with setup) (c *cluster, err error) {
	c = &cluster{setup: with, condition: idle, stop: func() {}, failed: make(chan error, 64)}
	c.nodes, err = newNodes(program, dir, with.size, with.settings()...)
	c.unwatch = beside(func(ctx context.Context) { c.faults.watch(ctx, c.nodes) })
	for _, n := range c.nodes {
		n.Env = with.environment()
		err = errors.Join(err, n.Start())
	}
	if err != nil {
		return c, err
	}
	if err := c.recover(); err != nil {
		return c, err
	}
	if err := c.timeLua(); err != nil {
		return c, err
	}
	return c, c.checkCalm()
}

// timeLua sets slowTurns. It goes by processor time, which other processes do not stretch.
func (c *cluster) timeLua() error {
	const turns = 20_000_000
	n := c.nodes[0]
	before := figure(n, "used_cpu_user")
	err := do(n, []string{"EVAL", emptyLoop(turns), "0"})
	c.slowTurns = int(turns * slowFor.Seconds() / max(figure(n, "used_cpu_user")-before, 0.01))
	return err
}

// close ends the nodes, and leaves only their logs.
func (c *cluster) close() (err error) {
	c.stop()
	c.unwatch()
	if isCovered() {
		err = c.shutDown()
	}
	for _, n := range c.nodes {
		n.Kill()
		err = errors.Join(err, os.RemoveAll(n.Dir))
	}
	return err
}

// isCovered reports whether the nodes record their coverage, which a killed one loses.
func isCovered() bool { return os.Getenv("GOCOVERDIR") != "" }

// shutDown stops all nodes with SIGTERM.
func (c *cluster) shutDown() error {
	ctx, cancel := context.WithTimeout(context.Background(), lab.Patience)
	defer cancel()
	var stopping sync.WaitGroup
	errs := make([]error, len(c.nodes))
	for i, n := range c.nodes {
		if n.Running() {
			stopping.Go(func() { errs[i] = n.Stop(ctx) })
		}
	}
	stopping.Wait()
	return errors.Join(errs...)
}

// serving returns the nodes that clients use, in a random order.
func (c *cluster) serving() []*lab.Node {
	nodes := slices.DeleteFunc(slices.Clone(c.nodes), func(n *lab.Node) bool { return c.lacksNode() && n == c.victim })
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// checkAlive returns an error if a node has ended by itself.
func (c *cluster) checkAlive() error {
	for _, n := range c.serving() {
		if !n.Running() {
			return fmt.Errorf("%s has ended: %v; see %s", n.Name, n.Err(), n.Log())
		}
	}
	return nil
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
	if err := c.awaitWhole(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*lab.Patience)
	defer cancel()
	for _, n := range c.nodes {
		isFilled := func() bool {
			err := do(n, []string{"CONFIG", "SET", "transfer.rate", quickFill})
			m, _ := measure([]*lab.Node{n}) // nil after an error
			return err == nil && m != nil && m["repair_filling"]+m["partitions_lacking"] == 0
		}
		if err := n.Await(ctx, "it is filled", isFilled); err != nil {
			return err
		}
	}
	return lab.AwaitHanded(ctx, c.nodes)
}

// pushToDisk writes until each serving node has made a table of its memtable.
func (c *cluster) pushToDisk() error {
	const valueSize, perWrite = 64 << 10, 8
	nodes, before := c.serving(), map[*lab.Node]float64{}
	for _, n := range nodes {
		before[n] = figure(n, "storage_flushes")
	}
	for i, end := 0, time.Now().Add(lab.Patience); time.Now().Before(end); i++ {
		var calls [][]string
		for j := range perWrite {
			calls = append(calls, []string{"SET", fmt.Sprint("filler", (i*perWrite+j)%32), letters(valueSize)})
		}
		if err := do(nodes[0], calls...); err != nil {
			return err
		}
		if !slices.ContainsFunc(nodes, func(n *lab.Node) bool { return figure(n, "storage_flushes") <= before[n] }) {
			return nil
		}
		if err := c.checkAlive(); err != nil {
			return err
		}
	}
	return errors.New("a node makes no table")
}

// leader returns the primary of the most partitions.
func (c *cluster) leader() *lab.Node {
	ring := info(c.nodes[0], "ring")
	led := func(n *lab.Node) (partitions int) {
		if match := regexp.MustCompile("name=" + n.Name + `,.*primary=(\d+)`).FindStringSubmatch(ring); match != nil {
			fmt.Sscan(match[1], &partitions)
		}
		return partitions
	}
	return slices.MaxFunc(c.nodes, func(a, b *lab.Node) int { return led(a) - led(b) })
}

// info returns sections of INFO, or nothing.
func info(n *lab.Node, sections ...string) string {
	c, err := connect(n, "0")
	if err != nil {
		return ""
	}
	defer c.Close()
	r, _ := c.Do(lab.Patience, append([]string{"INFO"}, sections...)...) // an error leaves no text
	return r.Text
}

// figure returns a number of INFO, or -1.
func figure(n *lab.Node, name string) float64 {
	_, rest, _ := strings.Cut(info(n, "storage", "repair", "cpu"), "\n"+name+":")
	number := -1.0
	fmt.Sscan(rest, &number)
	return number
}
