//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
	"kvstore/tests/lab"
)

// This file measures how long writes pause after a kill of the leader. An election waits for flushes, so the pause
// depends on the disks.

var failoverBlock = publish.Block{Page: "benchmarks/failover/README.md", Name: "slow disks"}

const (
	failoverDelays = "0,10ms,50ms"
	failoverPeers  = "etcd" // Redis and Kvrocks elect no master by themselves
	// probeEvery is the resolution of a measured pause.
	probeEvery = 10 * time.Millisecond
)

// failovers prints a row for each kind of disk, and with -publish writes them into the page.
func (b *bench) failovers(ctx context.Context, out io.Writer, dir, machine string) error {
	systems := append([]system{b.kvstore(durableName, harness.Durable)}, b.peers...)
	table, headings := &harness.Table{Text: 1}, []string{"pause in writes after `kill -9` of the leader, s (min–max)"}
	for _, s := range systems {
		headings = append(headings, s.name)
	}
	table.Add(headings...)
	for i, delay := range b.delays {
		pauses := make([][]float64, len(systems))
		for round := range b.rounds {
			for column, s := range systems {
				pause, err := b.failOver(ctx, s, filepath.Join(dir, fmt.Sprintf("disk%d-round%d-%s", i+1, round+1, s.name)), delay)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", diskName(delay), s.name, err)
				}
				fmt.Fprintf(b.progress, "# %s, %s: %v\n", diskName(delay), s.name, pause.Round(time.Millisecond))
				pauses[column] = append(pauses[column], pause.Seconds())
			}
		}
		cells := []string{diskName(delay)}
		for _, ofSystem := range pauses {
			cells = append(cells, harness.WithRange(ofSystem, harness.Digits(2)))
		}
		table.Add(cells...)
	}
	if _, err := fmt.Fprint(out, "\n", table.Markdown()); err != nil || !b.publish {
		return err
	}
	command := fmt.Sprintf("make bench-durable FLAGS='-failover -publish -rounds %d'", b.rounds)
	return publish.Run{Command: command, Machine: machine}.Write(failoverBlock, table.Markdown())
}

// failOver starts a new cluster, lets it serve writes, and kills its leader. It returns the pause at a follower.
func (b *bench) failOver(ctx context.Context, s system, dir string, delay time.Duration) (pause time.Duration, err error) {
	d := &disks{delay: delay}
	defer func() { err = errors.Join(err, d.close()) }()
	c, err := s.startLoaded(ctx, dir, d)
	if err != nil {
		return 0, fmt.Errorf("start: %w", err)
	}
	defer c.close()
	if err := d.slowDown(); err != nil {
		return 0, err
	}
	if _, err := c.run(ctx, loads[0], b.runTime); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	leader, err := c.findLeader(ctx)
	if err != nil {
		return 0, err
	}
	write, err := c.writerAt(ctx, c.addresses[(leader+1)%copies])
	if err != nil {
		return 0, err
	}
	killed := time.Now()
	c.servers[leader].Kill()
	acknowledged, err := firstSuccess(ctx, write)
	return acknowledged.Sub(killed), err
}

// writerAt returns a function that writes a random key at a server. It may be called concurrently, until ctx ends.
func (c *cluster) writerAt(ctx context.Context, address string) (write func(context.Context) error, err error) {
	if c.etcd == nil {
		return func(ctx context.Context) error {
			send, err := (&cluster{address: address}).connect(ctx, loads[0])
			if err != nil {
				return err
			}
			return send()
		}, nil
	}
	client, err := dialEtcd(address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = client.Close() }) // the members end anyway
	return func(ctx context.Context) error { return put(ctx, client, drawKeys(1)) }, nil
}

// firstSuccess starts a write every probeEvery, and returns the time at which the first one succeeds. No write waits
// for an earlier write, so no timeout of a client adds to the pause.
func firstSuccess(ctx context.Context, write func(context.Context) error) (time.Time, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	succeeded, probes := make(chan time.Time, 1), time.Tick(probeEvery)
	for {
		wg.Go(func() {
			if write(ctx) == nil {
				select {
				case succeeded <- time.Now():
				default: // another write was first
				}
			}
		})
		select {
		case at := <-succeeded:
			return at, nil
		case <-ctx.Done():
			return time.Time{}, fmt.Errorf("wait for a write to succeed: %w", ctx.Err())
		case <-probes:
		}
	}
}
