//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	overloadConnections = 64 // spread over the nodes
	overloadFactor      = 3  // offered rate, in multiples of the peak
)

// overload offers servers three times the rate that they can serve. Clients that wait for replies
// measure the peak. Then they send at a fixed rate without waiting. At the end the peak is
// measured again.
func (b *bench) overload(ctx context.Context) error {
	table := harness.Table{Text: 1, Groups: []string{"", "peak", "offered", "completed", "", "a CPU s", "refused", "timeouts", "unsent", "p99 ms", "most MB", "after"}}
	table.Add("nodes", "ops/s", "ops/s", "ops/s", "of peak", "of peak", "ops/s", "ops/s", "ops/s", "of those", "a node", "of peak")
	for _, count := range []int{1, 3} {
		row, err := b.overloadNodes(ctx, count)
		if err != nil {
			return err
		}
		table.Add(row...)
	}
	fmt.Fprintf(b.out, "\noverload: %d connections, half SET of %d B and half GET, %d times the peak offered\n\n",
		overloadConnections, valueSize, overloadFactor)
	return table.Write(b.out)
}

func (b *bench) overloadNodes(ctx context.Context, count int) (row []string, err error) {
	name := fmt.Sprintf("overload%d", count)
	k, err := b.startNodes(ctx, b.program, filepath.Join(b.dir, name), count)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	quiet, flood := 5*time.Second, 20*time.Second
	if b.short {
		quiet, flood = 2*time.Second, 5*time.Second
	}
	b.say("overload: the peak of %d nodes", count)
	if _, err := offer(ctx, k.Nodes, quiet/2, 0); err != nil { // warms up
		return nil, err
	}
	peak, err := offer(ctx, k.Nodes, quiet, 0)
	if err != nil {
		return nil, err
	}
	offered := overloadFactor * peak.completed()
	b.say("overload: %s offered to %d nodes", harness.Thousands(offered), count)
	profiled := make(chan error, 1) // sent once by the goroutine below
	go func() {
		var err error
		if b.profiles != "" {
			err = b.saveCPUProfiles(ctx, k.Nodes, name)
		}
		profiled <- err
	}()
	over, err := offer(ctx, k.Nodes, flood, offered)
	if err := errors.Join(err, <-profiled); err != nil {
		return nil, err
	}
	after, err := offer(ctx, k.Nodes, quiet, 0)
	if err != nil {
		return nil, err
	}
	var most int64
	for _, s := range k.Servers() {
		_, peak, err := harness.Memory(s)
		if err != nil {
			return nil, err
		}
		most = max(most, peak)
	}
	rate := func(n int64) string { return harness.Thousands(float64(n) / over.took.Seconds()) }
	return []string{
		strconv.Itoa(count), harness.Thousands(peak.completed()), harness.Thousands(offered), harness.Thousands(over.completed()),
		harness.Decimals(over.completed()/peak.completed(), 2), harness.Decimals(over.perCPU()/peak.perCPU(), 2),
		rate(over.refused), rate(over.failed), rate(over.unsent),
		harness.Decimals(harness.Milliseconds(over.p99()), 1), megabytes(most), harness.Decimals(after.completed()/peak.completed(), 2),
	}, nil
}

// offer has all clients send for the time d. Together they send rate requests a second; with rate 0
// each client waits for its replies.
func offer(ctx context.Context, nodes []*lab.Node, d time.Duration, rate float64) (*outcome, error) {
	var servers []*lab.Server
	for _, n := range nodes {
		servers = append(servers, &n.Server)
	}
	before, err := harness.CPUTime(servers)
	if err != nil {
		return nil, err
	}
	var (
		total outcome
		mu    sync.Mutex // guards total and errs
		wg    sync.WaitGroup
		errs  []error
	)
	began := time.Now()
	for i := range overloadConnections {
		wg.Go(func() {
			n := nodes[i%len(nodes)]
			o, err := flood(ctx, n.Client, i, began, d, rate/overloadConnections)
			mu.Lock()
			defer mu.Unlock()
			total.add(o)
			if err != nil {
				errs = append(errs, fmt.Errorf("client of %s: %w", n.Name, err))
			}
		})
	}
	wg.Wait()
	total.took = time.Since(began)
	after, err := harness.CPUTime(servers)
	total.cpu = after.Since(before)
	return &total, errors.Join(append(errs, err)...)
}
