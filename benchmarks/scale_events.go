//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// afterKill is how long clients go on after a node's death. Gossip has spread it by then.
const afterKill = 10 * time.Second

// measureEvents takes a cluster through a join and a kill, beside a client of the nodes that stay. It returns the
// figures of measureJoin, and the client's commands, errors and longest wait.
func measureEvents(ctx context.Context, k *harness.Kvstore) ([]float64, error) {
	victim, c := k.Nodes[0], roamer{nodes: k.Nodes[1:]}
	roaming, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- c.run(roaming) }()
	figures, err := measureJoin(ctx, k)
	if err == nil {
		victim.Kill()
		err = harness.Sleep(ctx, afterKill)
	}
	stop()
	err = errors.Join(err, <-ended)
	return append(figures, float64(c.commands), float64(c.failures), c.longest.Seconds()), err
}

// roamer is a client that takes a random node for each command, and repeats nothing.
type roamer struct {
	nodes              []*lab.Node
	commands, failures int
	longest            time.Duration
}

// run writes new keys and reads earlier ones, until ctx ends or a value is wrong.
func (c *roamer) run(ctx context.Context) error {
	written := harness.Numbers(0, scaleKeys, 1)
	for n := scaleKeys; harness.Sleep(ctx, 10*time.Millisecond) == nil; n++ {
		if _, ok := c.ask("SET", harness.Key(n), value(n)); ok {
			written = append(written, n)
		}
		for _, old := range []int{written[len(written)-1], written[rand.N(len(written))]} {
			if got, ok := c.ask("GET", harness.Key(old)); ok && got != value(old) {
				return fmt.Errorf("%s has the value %q", harness.Key(old), got)
			}
		}
	}
	return nil
}

func (c *roamer) ask(command ...string) (text string, ok bool) {
	began := time.Now()
	reply, err := harness.Ask(c.nodes[rand.N(len(c.nodes))].Client, command...)
	c.commands, c.longest = c.commands+1, max(c.longest, time.Since(began))
	if err != nil || reply.Error {
		c.failures++
		return "", false
	}
	return reply.Text, true
}
