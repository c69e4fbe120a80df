//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// profileTime is the length of a CPU profile.
const profileTime = 3 * time.Second

// compilerWorkloads are those for which the compiler optimizes. A read follows the write that makes its data.
var compilerWorkloads = []workload{
	{"application", 16}, {"application", 1}, {"jobs", 1}, {"SET", 1}, {"SET", 16}, {"GET", 1}, {"GET", 16}, {"LPUSH", 16}, {"HSET", 16},
	{"ZADD", 16}, {"XADD", 16}, {"rate limiter", 16}, {"MULTI 10 SETs", 1}, {"queue", 1}, {"JSON.SET", 16}, {"PUBLISH to 10", 1},
}

// profileForCompiler saves the profiles of which cpu.pgo is made: of one node, and of three with each cluster profile.
func (b *bench) profileForCompiler(ctx context.Context) error {
	b.keys = harness.ApplicationKeys
	targets, err := b.addNodes(ctx, nil, b.dir, "one node", 1)
	if err == nil {
		targets, err = b.addNodes(ctx, targets, b.dir, "three nodes", 3)
	}
	if err == nil {
		targets, err = b.addProfile(ctx, targets, b.dir)
	}
	for _, t := range targets {
		if err == nil {
			err = b.profileWorkloads(ctx, t)
		}
		t.close()
	}
	return err
}

func (b *bench) profileWorkloads(ctx context.Context, t target) error {
	if err := harness.LoadApplication(ctx, t.address, b.keys); err != nil {
		return err
	}
	for _, w := range slices.DeleteFunc(slices.Clone(compilerWorkloads), b.leavesOut) {
		trial, err := redisBenchmark(ctx, t, w, 2000*min(w.pipeline, 4), b.keys)
		if err != nil {
			return err
		}
		if err := b.profile(ctx, "pgo", t, w, trial[opsPerSecond]); err != nil {
			return err
		}
	}
	return nil
}

// profile makes one more run, which does not count, and saves profiles of the kvstore nodes. rate
// is the throughput to expect.
func (b *bench) profile(ctx context.Context, part string, t target, w workload, rate float64) error {
	if len(t.nodes) == 0 {
		return nil
	}
	b.say("%s, %s: profiling %s", part, w, t.name)
	words := strings.FieldsFunc(fmt.Sprintf("%s %s %s p%d", part, t.name, strings.ToLower(w.test), w.pipeline),
		func(r rune) bool { return r == ' ' || r == ',' })
	name := strings.Join(words, "-") // three-nodes-kvstore-routed-set-p16
	// The server brings its heap profile up to date only in a collection (gc=1), so it cannot make
	// the difference of two profiles itself.
	if err := b.saveProfiles(ctx, t.nodes, "heap?gc=1", name, "heap-before"); err != nil {
		return err
	}
	finished := make(chan error, 1) // sent once by the goroutine below
	go func() {
		_, err := redisBenchmark(ctx, t, w, operations(rate, profileTime+time.Second), b.keySpace(t, w))
		finished <- err
	}()
	err := b.saveCPUProfiles(ctx, t.nodes, name)
	return errors.Join(err, <-finished, b.saveProfiles(ctx, t.nodes, "heap?gc=1", name, "heap-after"))
}

// saveCPUProfiles takes CPU profiles of all nodes, which lasts profileTime.
func (b *bench) saveCPUProfiles(ctx context.Context, nodes []*lab.Node, name string) error {
	return b.saveProfiles(ctx, nodes, fmt.Sprintf("profile?seconds=%d", int(profileTime.Seconds())), name, "cpu")
}

// saveProfiles takes a profile of all nodes at the same time and writes one file for each.
func (b *bench) saveProfiles(ctx context.Context, nodes []*lab.Node, query, name, kind string) error {
	if err := os.MkdirAll(b.profiles, 0o755); err != nil {
		return fmt.Errorf("make the directory of profiles: %w", err)
	}
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			profile, err := harness.Get(ctx, n, "/debug/pprof/"+query)
			if err == nil {
				err = os.WriteFile(filepath.Join(b.profiles, fmt.Sprintf("%s-n%d.%s.pprof", name, i+1, kind)), profile, 0o644)
			}
			errs[i] = err
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
