//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// With -terabyte a server has the proportions of a large one. Its values are so short, and its memory so small, that
// even the keys do not fit. It is measured amid the collection of garbage, on a disk with few reads a second.
const (
	terabyteRatio = 20
	// cloudReads is what a cloud disk gives by default.
	cloudReads = 3000
	// ageing is the share of the keys that are overwritten at random, and without a limit, before the measurement.
	// Garbage is collected from a sixth on.
	ageing = 0.4
	// steadyFor is long enough for several sweeps or collections.
	steadyFor = time.Minute
	// clientPause gives the clients beside a fill a load that leaves processor time free.
	clientPause = 16 * time.Millisecond
)

var terabyteValues = sizes{1 << 10, 1200}

// steady measures one server with -terabyte. lookups returns those of its collections, and is nil for Kvrocks.
func (b *bench) steady(ctx context.Context, s *lab.Server, address string, lookups func() (float64, error)) error {
	defer b.remove(s)
	d := b.newDataset(address)
	if err := b.write(ctx, d, "load", 1, s); err != nil {
		return err
	}
	since := d.begin()
	if err := d.overwrite(ctx, int(ageing*float64(len(d.versions)))); err != nil {
		return err
	}
	b.report(step{name: "overwrite", totals: since.end(), result: "at random, without a limit of reads"})
	if err := b.limitReads(cloudReads, s); err != nil {
		return err
	}
	for _, w := range []struct {
		name   string
		length time.Duration
		run    func(context.Context) error
	}{
		{"steady overwrite", steadyFor, func(ctx context.Context) error { return d.overwrite(ctx, 10*len(d.versions)) }},
		{"cold GET", steadyFor / 3, func(ctx context.Context) error { return d.work(ctx, connections, d.get) }},
	} {
		limited, cancel := context.WithTimeout(ctx, w.length)
		since, reads := d.begin(), b.readsOf(s)
		err := w.run(limited)
		if cancel(); err != nil {
			return err
		}
		done := step{name: w.name, totals: since.end()}
		done.result = fmt.Sprintf("%.2f reads from the disk for each", (b.readsOf(s)-reads)/done.commands)
		b.report(done)
	}
	size := step{name: "size", result: fmt.Sprintf("the disk has %.2f times the live data", float64(sizeOf(s.Dir))/float64(b.data))}
	if lookups != nil {
		if n, err := lookups(); err == nil { // earlier releases do not count them
			size.result += fmt.Sprintf("; %.2f lookups of collections for an overwrite", n/float64(d.overwrites()))
		}
	}
	b.report(size)
	return nil
}

// overwrite writes about so many random keys in pipelines, or fewer if ctx ends.
func (d *dataset) overwrite(ctx context.Context, count int) error {
	return d.each(ctx, connections, func(c *lab.Conn, client, round int) error {
		if round*connections*depth >= count {
			return errDone
		}
		keys := make([]int, depth)
		for i := range keys {
			keys[i] = rand.N(len(d.versions)/connections)*connections + client
		}
		return d.set(c, keys)
	})
}

// overwrites returns the number of writes after the load.
func (d *dataset) overwrites() (n int) {
	for _, version := range d.versions {
		n += int(version) - 1
	}
	return n
}

// fill is the part cluster with -terabyte: a node loses its disk beside clients that leave processor time free.
func (l life) fill(ctx context.Context) error {
	sources := l.Servers()[:2]
	if err := cmp.Or(l.write(ctx, l.d, "load", 1, l.Servers()...), l.limitReads(cloudReads, sources...)); err != nil {
		return err
	}
	var delays latencies
	get, set := delays.paced(l.d.get), delays.paced(l.d.set)
	l.operations = []operation{get, get, get, set}
	var readsEach float64 // of a command without a fill
	err := l.underClients(ctx, "clients alone", func(ctx context.Context) (string, error) {
		since, reads := l.d.begin(), l.readsOf(sources...)
		text, err := l.wait(ctx)
		readsEach = (l.readsOf(sources...) - reads) / since.end().commands
		return fmt.Sprintf("%s; %.2f reads at two nodes for each; p99 %v", text, readsEach, delays.takeP99()), err
	})
	if err != nil {
		return err
	}
	return l.underClients(ctx, "a lost disk", func(ctx context.Context) (string, error) {
		since, reads := l.d.begin(), l.readsOf(sources...)
		text, err := l.wipe(ctx)
		reads = l.readsOf(sources...) - reads
		keys := float64(len(l.d.versions))
		return fmt.Sprintf("%s; %.3f reads for a value, %.3f without those of the clients alone; p99 %v",
			text, reads/keys, (reads-readsEach*since.end().commands)/keys, delays.takeP99()), err
	})
}

// latencies collects the durations of operations.
type latencies struct {
	mu  sync.Mutex
	all []time.Duration
}

// paced returns an operation that is measured, and followed by clientPause.
func (l *latencies) paced(o operation) operation {
	return func(c *lab.Conn, keys []int) error {
		defer time.Sleep(clientPause/2 + rand.N(clientPause))
		began := time.Now()
		err := o(c, keys)
		took := time.Since(began)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.all = append(l.all, took)
		return err
	}
}

// takeP99 returns the 99th percentile since its last call.
func (l *latencies) takeP99() (p99 time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Sort(l.all); len(l.all) > 0 {
		p99 = l.all[len(l.all)*99/100]
	}
	l.all = nil
	return p99.Round(10 * time.Microsecond)
}

// lookupsOf returns the function that asks a cluster for the lookups of its collections.
func lookupsOf(ctx context.Context, k *harness.Kvstore) func() (float64, error) {
	return func() (float64, error) { return harness.Metric(ctx, k.Nodes, "kvstore_storage_value_lookups_total") }
}
