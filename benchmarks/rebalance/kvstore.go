//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/server/admin"
	"kvstore/tests/lab"
)

const (
	copies = 3 // N by default
	// lookEvery is how often a node is asked whether a change is done. The answer has the whole
	// ring, and costs the servers some of their time.
	lookEvery = 250 * time.Millisecond
)

// kvstore is a cluster of nodes.
type kvstore struct {
	*harness.Kvstore
	program string
	slots   *harness.Slots // nil unless clients route
}

func startKvstore(ctx context.Context, program, dir string, routes bool, settings []string) (system, error) {
	started, err := harness.StartKvstore(ctx, program, dir, nodeCount, settings...)
	if err != nil {
		return nil, err
	}
	k := &kvstore{Kvstore: started, program: program}
	if routes {
		if k.slots, err = newSlots(lab.Addresses(k.Nodes)); err != nil {
			k.Close()
			return nil, err
		}
	}
	return k, nil
}

func (k *kvstore) newClient(number int) harness.Client {
	if k.slots != nil {
		return k.slots.NewClient()
	}
	return &lab.Client{Addresses: lab.Addresses(k.Nodes[:nodeCount]), At: number, DialWithin: dialWithin, ReplyWithin: replyWithin}
}

// route spreads the keys over the nodes that run, because each node takes every key.
func (k *kvstore) route(n int) string {
	for !k.Nodes[n%nodeCount].Running() {
		n++
	}
	return k.Nodes[n%nodeCount].Client
}

func (k *kvstore) settle(ctx context.Context) error { return lab.AwaitHanded(ctx, k.Nodes) }

func (k *kvstore) servers() []*lab.Server {
	return slices.DeleteFunc(k.Servers(), func(s *lab.Server) bool { return !s.Running() })
}

func (k *kvstore) close() {
	if k.slots != nil {
		k.slots.Close()
	}
	k.Close()
}

func (k *kvstore) grow(ctx context.Context) (c change, err error) {
	err = k.moved(ctx, &c, func() error {
		if err := k.Add(1); err != nil {
			return err
		}
		joined := k.Nodes[nodeCount]
		return await(ctx, joined, "it has its share", func() bool {
			r, err := harness.RingOf(ctx, joined)
			if err != nil {
				return false
			}
			c.parts, c.all = replicas(r, joined.Name), len(r.Partitions)
			return c.parts > 0 && k.Quiet(ctx)
		})
	})
	c.least = c.all * copies / (nodeCount + 1)
	return c, err
}

func (k *kvstore) shrink(ctx context.Context) (c change, err error) {
	leaving := k.Nodes[nodeCount]
	defer leaving.Kill()
	r, err := harness.RingOf(ctx, leaving)
	if err != nil {
		return c, err
	}
	c.parts, c.all = replicas(r, leaving.Name), len(r.Partitions)
	c.least = c.parts
	k.Nodes = k.Nodes[:nodeCount] // the nodes that stay count what they receive
	err = k.moved(ctx, &c, func() error {
		out, err := exec.CommandContext(ctx, k.program, "cluster", "decommission", leaving.Name, "--yes", "--admin.listen="+leaving.Admin).CombinedOutput()
		if err != nil {
			return fmt.Errorf("decommission: %w: %s", err, out)
		}
		return await(ctx, k.Nodes[0], "the fourth has left", func() bool { return !leaving.Running() && k.Quiet(ctx) })
	})
	return c, err
}

// lose kills the third node. The others keep its writes as hints.
func (k *kvstore) lose(ctx context.Context) error {
	lost := k.Nodes[nodeCount-1]
	lost.Kill()
	for _, n := range k.Nodes[:nodeCount-1] {
		if err := await(ctx, n, "it sees the third as dead", func() bool { return n.Lost(lost.Name) }); err != nil {
			return err
		}
	}
	return nil
}

func (k *kvstore) regain(ctx context.Context) (c change, err error) {
	lost, others := k.Nodes[nodeCount-1], k.Nodes[:nodeCount-1]
	sent := fmt.Sprintf("kvstore_hints_sent_total{node=%q}", lost.Name)
	before, err := harness.Metric(ctx, others, sent)
	if err != nil {
		return c, err
	}
	if err := lost.Start(); err != nil {
		return c, err
	}
	if err := errors.Join(lab.AwaitWhole(ctx, k.Nodes), lab.AwaitHanded(ctx, k.Nodes)); err != nil {
		return c, err
	}
	after, err := harness.Metric(ctx, others, sent)
	return change{keys: int64(after - before), parts: 1, least: 1, all: 1}, err
}

// moved runs do and enters the keys and bytes that transfers have moved meanwhile.
func (k *kvstore) moved(ctx context.Context, c *change, do func() error) error {
	const keys, bytes = "kvstore_transfer_keys_total", "kvstore_transfer_bytes_total"
	count := func(name string) (int64, error) {
		sum, err := harness.Metric(ctx, k.Nodes, name)
		return int64(sum), err
	}
	keysBefore, err1 := count(keys)
	bytesBefore, err2 := count(bytes)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	keysAfter, err1 := count(keys)
	bytesAfter, err2 := count(bytes)
	c.keys, c.bytes = keysAfter-keysBefore, bytesAfter-bytesBefore
	return errors.Join(err1, err2)
}

// await waits until a condition holds, and looks seldom.
func await(ctx context.Context, n *lab.Node, what string, holds func() bool) error {
	for n.Running() {
		if holds() {
			return nil
		}
		if err := harness.Sleep(ctx, lookEvery); err != nil {
			return fmt.Errorf("%s: %s: %w", n.Name, what, err)
		}
	}
	return fmt.Errorf("%s has ended before %s; see %s", n.Name, what, n.Log())
}

// replicas returns how many replicas a node has.
func replicas(r *admin.Ring, name string) int {
	for _, m := range r.Members {
		if m.Name == name {
			return m.Replicas
		}
	}
	return 0
}
