//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	tailRate        = 4000 // requests a second
	tailConnections = 64
	// tailKeys fill several memtables, so the writes of a run meet flushes and compactions.
	tailKeys = 90_000
	// tailRound is the time over which one percentile of a range is taken.
	tailRound = 10 * time.Second
)

// tailWrites has the share of SETs in each mix, in percent.
var tailWrites = []int{50, 5}

// tail offers each server a fixed rate, with values of 1 to 4 KiB. A request counts from the time at which it was
// due, so a stall counts for all requests that it holds up. The servers run one after the other.
func (b *bench) tail(ctx context.Context) error {
	table := harness.Table{Text: 2}
	table.Add("server", "copies", "writes", "p50 ms", "p99 ms (min–max)", "p99.9 ms (min–max)", "withheld", "flushes, compactions")
	for _, c := range slices.Concat(b.contenders(1), b.contenders(3)) {
		if !b.match.MatchString(c.name) {
			continue
		}
		rows, err := b.tailOf(ctx, c, filepath.Join(b.dir, "tail"))
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		table.Rows = append(table.Rows, rows...)
	}
	fmt.Fprintf(b.out, "\nthe tail: %d requests a second, values of 1 to 4 KiB, %d rounds\n\n", tailRate, b.rounds)
	if err := table.Write(b.out); err != nil || !b.publish {
		return err
	}
	return b.published("tail").Write(tailBlock, table.Markdown())
}

// tailOf returns a row for each mix.
func (b *bench) tailOf(ctx context.Context, c contender, dir string) (rows [][]string, err error) {
	t, err := c.start(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	defer t.close()
	load := steadyRate{target: t, keys: tailKeys, round: tailRound, rounds: b.rounds}
	if b.short {
		load.keys, load.round = tailKeys/10, tailRound/10
	}
	b.say("tail: loading %s", c.name)
	if err := harness.Load(ctx, harness.Numbers(0, load.keys, 1), func(int) string { return t.address }, longValue); err != nil {
		return nil, err
	}
	for _, load.writes = range tailWrites {
		if err := settle(ctx, t.servers); err != nil {
			return nil, err
		}
		before, withheld := backgroundWork(ctx, t), harness.WatchHost()
		took, err := load.run(ctx)
		if err != nil {
			return nil, err
		}
		row := append([]string{c.name, fmt.Sprint(c.copies), fmt.Sprint(load.writes, " %")}, percentiles(took, b.rounds)...)
		row = append(row, fmt.Sprintf("%.1f %%", 100*withheld()))
		if after := backgroundWork(ctx, t); t.nodes == nil {
			row = append(row, "")
		} else {
			row = append(row, fmt.Sprintf("%.0f, %.0f", after[0]-before[0], after[1]-before[1]))
		}
		b.say("%q", row)
		rows = append(rows, row)
	}
	return rows, nil
}

// backgroundWork returns how many flushes and compactions the nodes of a target have done.
func backgroundWork(ctx context.Context, t target) (counts [2]float64) {
	for i, name := range []string{"kvstore_storage_flushes_total", "kvstore_storage_compactions_total"} {
		counts[i], _ = harness.Metric(ctx, t.nodes, name) // a node that does not answer fails the load too
	}
	return counts
}

// longValue returns 1 to 4 KiB that do not compress well.
func longValue(n int) string {
	const least, most = 1 << 10, 4 << 10
	x := harness.Mix(uint64(n))
	return harness.Noise()[x%uint64(len(harness.Noise())-most):][:least+x>>40%(most-least)]
}

// percentiles returns p50, p99 and p99.9 of latencies in the order of their requests. Each is the median of the
// rounds, and the last two have their range.
func percentiles(took []time.Duration, rounds int) []string {
	at := func(perMille int) (ofRounds []float64) {
		for round := range slices.Chunk(took, len(took)/rounds) {
			ofRounds = append(ofRounds, harness.Milliseconds(slices.Sorted(slices.Values(round))[(len(round)-1)*perMille/1000]))
		}
		return ofRounds
	}
	tenths := harness.Digits(1)
	return []string{tenths(harness.Median(at(500))), harness.WithRange(at(990), tenths), harness.WithRange(at(999), tenths)}
}

// steadyRate is a load that does not slow down with its server.
type steadyRate struct {
	target
	keys, writes int // writes is in percent
	round        time.Duration
	rounds       int
}

// run returns the latency of each request.
func (l steadyRate) run(ctx context.Context) ([]time.Duration, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	took := make([]time.Duration, l.rounds*int(l.round*tailRate/time.Second))
	began := time.Now().Add(time.Second / 10)
	var wg sync.WaitGroup
	for client := range tailConnections {
		wg.Go(func() {
			if err := l.send(ctx, client, began, took); err != nil {
				fail(err)
			}
		})
	}
	wg.Wait()
	return took, context.Cause(ctx)
}

// send sends a client's share of the requests, each when it is due, or as soon as the one before is answered.
func (l steadyRate) send(ctx context.Context, client int, began time.Time, took []time.Duration) error {
	c, err := connect(ctx, l.address, request("PING"), 1)
	var packet []byte
	for i := client; i < len(took) && err == nil; i += tailConnections {
		key, replies := harness.Key(rand.IntN(l.keys)), 1
		if rand.IntN(100) >= l.writes {
			packet = lab.AppendCommand(packet[:0], "GET", key)
		} else if packet = lab.AppendCommand(packet[:0], "SET", key, longValue(rand.Int())); l.waits {
			packet, replies = lab.AppendCommand(packet, harness.AwaitReplica...), 2
		}
		due := began.Add(time.Duration(i) * time.Second / tailRate)
		time.Sleep(time.Until(due))
		err = c.exchange(packet, replies)
		took[i] = time.Since(due)
	}
	return err
}
