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

// With -terabyte a server has the proportions of a large one. Its page cache has room for the keys and little else. It
// is measured at rest and amid the collection of garbage, on a disk with few reads and bytes a second.
const (
	// ownMemory is what a small process takes for itself. A large machine hardly notices that, so it comes on top.
	ownMemory = 60 * megabyte
	// leastMemory is the smallest container in which a node starts.
	leastMemory = 122 * megabyte
	// levelBytes is what the levels of kvstore take for the key of a long value, and usualCache the page cache over them.
	levelBytes, usualCache = 57, 1.4
	// cloudReads and cloudBytes are what a cloud disk gives in a second by default. The bytes include the writes.
	cloudReads, cloudBytes = 3000, 125 * megabyte
	// ageing is the share of the keys that are overwritten at random before the steady state. Garbage is collected from a
	// sixth on, and a sweep sorts from an eighth on. firstShare stays below both.
	ageing, firstShare = 0.4, 0.05
	// steadyFor is long enough for several sweeps or collections.
	steadyFor = time.Minute
	getFor    = 15 * time.Second
	// clientPause has the clients beside a fill send 200 requests a second.
	clientPause = connections * time.Second / 200
)

// terabyteMemory returns the memory of a server whose page cache is so many times the levels.
func (b *bench) terabyteMemory(cache float64) int64 {
	return int64(ownMemory + cache*levelBytes*float64(b.keys()))
}

// steady measures one server with -terabyte. lookups returns those of its collections, and is nil for Kvrocks.
func (b *bench) steady(ctx context.Context, s *lab.Server, address string, lookups func() (float64, error)) error {
	defer b.remove(s)
	d := b.newDataset(address)
	if err := b.write(ctx, d, "load", 1, s); err != nil {
		return err
	}
	if err := b.limitReads(cloudReads, s); err != nil {
		return err
	}
	get := func(ctx context.Context) error { return d.work(ctx, connections, d.get) }
	overwrite := func(share float64) func(context.Context) error {
		return func(ctx context.Context) error { return d.overwrite(ctx, int(share*float64(len(d.versions)))) }
	}
	for _, p := range []phase{
		{"warming GET", getFor, get},
		{"GET at rest", getFor, get},
		{"first overwrite", steadyFor, overwrite(firstShare)},
		{"ageing", time.Hour, overwrite(ageing - firstShare)},
		{"steady overwrite", steadyFor, overwrite(10)},
		{"GET after it", getFor, get},
	} {
		if err := b.onCloudDisk(ctx, d, s, p); err != nil {
			return err
		}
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

// phase is work that ends by itself, or after its length.
type phase struct {
	name   string
	length time.Duration
	run    func(context.Context) error
}

// onCloudDisk measures a phase. Its reads include those of the server's background work.
func (b *bench) onCloudDisk(ctx context.Context, d *dataset, s *lab.Server, p phase) error {
	ctx, cancel := context.WithTimeout(ctx, p.length)
	since, reads, cpu := d.begin(), b.readsOf(s), cpuOf(s)
	var limiter sync.WaitGroup
	limiter.Go(func() { d.limitBytes(ctx, cloudBytes, s) })
	err := p.run(ctx)
	cancel()
	if limiter.Wait(); err != nil {
		return err
	}
	done := step{name: p.name, totals: since.end()}
	done.result = fmt.Sprintf("%.2f reads from the disk and %.0f µs of CPU for each", (b.readsOf(s)-reads)/done.commands, (cpuOf(s)-cpu)/done.commands)
	b.report(done)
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

// fill is the part cluster with -terabyte: a node loses its disk, first without clients and then beside a few.
func (l life) fill(ctx context.Context) error {
	sources := l.Servers()[:2]
	if err := cmp.Or(l.write(ctx, l.d, "load", 1, l.Servers()...), l.limitReads(cloudReads, sources...)); err != nil {
		return err
	}
	since, began := l.d.begin(), time.Now()
	text, err := l.wipe(ctx)
	if err != nil {
		return err
	}
	alone := time.Since(began)
	l.report(step{name: "a lost disk, alone", totals: since.end(), result: text})
	var delays latencies
	get, set := delays.paced(l.d.get), delays.paced(l.d.set)
	l.operations = []operation{get, get, get, set}
	var readsEach float64 // of a command without a fill
	err = l.underClients(ctx, "clients alone", func(ctx context.Context) (string, error) {
		since, reads := l.d.begin(), l.readsOf(sources...)
		text, err := l.wait(ctx)
		readsEach = (l.readsOf(sources...) - reads) / since.end().commands
		return fmt.Sprintf("%s; %.2f reads at two nodes for each; p99 %v", text, readsEach, delays.takeP99()), err
	})
	if err != nil {
		return err
	}
	return l.underClients(ctx, "a lost disk", func(ctx context.Context) (string, error) {
		since, reads, began := l.d.begin(), l.readsOf(sources...), time.Now()
		text, err := l.wipe(ctx)
		reads = l.readsOf(sources...) - reads
		keys := float64(len(l.d.versions))
		return fmt.Sprintf("%s; %.2f times the rate alone; %.3f reads for a value, %.3f without those of the clients alone; p99 %v",
			text, alone.Seconds()/time.Since(began).Seconds(), reads/keys, (reads-readsEach*since.end().commands)/keys, delays.takeP99()), err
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
