//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/storage/vary"
)

// This file measures what each optional way of running a command gains: a cluster with it runs beside one without.

// trial is a fast path with a load that it is meant to help.
type trial struct {
	path     vary.FastPath
	workload workload
	program  program
	nodes    int
	profile  string
	clients  int
	saves    saving
}

// saving is the cost that a trial measures. Except for savesCPU, the nodes are zoneDelay apart.
type saving string

const (
	savesCPU   saving = "CPU"
	savesTime  saving = "time"  // the rate counts
	savesBytes saving = "bytes" // between the nodes
)

const (
	trialKeys = 10_000 // so few that memory has them
	trialTime = 500 * time.Millisecond
)

func trials() []trial {
	one := func(args ...string) program { return program{replies: 1, request: request(args...)} }
	key := "key:0000" + keyDigits // as load makes them
	get, set := one("GET", key), one("SET", key, payload)
	mget := one("MGET", key, harness.Key(1), harness.Key(2), harness.Key(3))
	setAndGet := program{replies: 2, request: set.request + get.request}
	longSetAndGets := program{replies: 5, request: request("SET", key, noise(4<<10)) + strings.Repeat(get.request, 4)}
	return []trial{
		{vary.ReadHere, workload{"GET", 64}, get, 1, "dynamo", clients, savesCPU},
		{vary.ReadBySync, workload{"GET", 16}, get, 3, "dynamo", clients, savesCPU},
		{vary.WriteAlone, workload{"SET", 64}, set, 1, "dynamo", clients, savesCPU},
		{vary.Batch, workload{"LPUSH to one list", 16}, one("LPUSH", "list", payload), 3, "dynamo", clients, savesCPU},
		{vary.Reread, workload{"MGET of four keys", 1}, mget, 3, "redis", clients, savesCPU},
		{vary.AtOnce, workload{"rate limiter", 16}, programs["rate limiter"], 1, "dynamo", clients, savesCPU},
		{vary.Group, workload{"jobs", 1}, programs["jobs"], 3, "redis", 16, savesTime},
		{vary.Guess, workload{"jobs", 1}, programs["jobs"], 3, "dynamo", 1, savesTime},
		{vary.Ride, workload{"SET", 1}, set, 3, "dynamo", 1, savesTime},
		{vary.Defer, workload{"SET and GET of a key", 16}, setAndGet, 3, "dynamo", 1, savesTime},
		{vary.Series, workload{"SET", 16}, set, 3, "redis", 1, savesTime},
		{vary.SideBySide, workload{"GET", 16}, get, 3, "redis", clients, savesCPU},
		{vary.Digests, workload{"SET and GET of 4 KiB", 16}, longSetAndGets, 6, "dynamo", clients, savesCPU},
		{vary.Digests, workload{"SET and GET of 4 KiB", 16}, longSetAndGets, 6, "dynamo", clients, savesBytes},
		{vary.Steps, workload{"SET", 8}, set, 4, "redis", clients, savesCPU},
		{vary.Proof, workload{"SET", 16}, set, 3, "redis", clients, savesCPU},
		{vary.PopTogether, workload{"queue", 1}, programs["queue"], 3, "redis", clients, savesTime},
	}
}

// ways prints the gain of each fast path, and with -publish writes them into the page.
func (b *bench) ways(ctx context.Context) error {
	table := harness.Table{Text: 4}
	table.Add("fast path", "load", "cluster", "saves", "cost without it, as a multiple (min–max)")
	for _, t := range trials() {
		if !b.match.MatchString(t.path.String()) {
			continue
		}
		b.say("ways: %v", t.path)
		ratios, err := b.try(ctx, t)
		if err != nil {
			return fmt.Errorf("measure %v: %w", t.path, err)
		}
		table.Add(t.path.String(), fmt.Sprintf("%v -c %d", t.workload, t.clients), fmt.Sprintf("%s, %d", t.profile, t.nodes), string(t.saves),
			harness.WithRange(ratios, harness.Digits(2)))
	}
	fmt.Fprintln(b.out)
	if err := table.Write(b.out); err != nil || !b.publish {
		return err
	}
	return b.published("ways").Write(waysBlock, table.Markdown())
}

// try returns for each round the cost of an operation without the fast path, over that with it.
func (b *bench) try(ctx context.Context, t trial) (ratios []float64, err error) {
	var sides [2]side
	for i, off := range []string{"", t.path.String()} {
		k, err := b.startWithout(ctx, t, off)
		if err != nil {
			return nil, err
		}
		defer k.Close()
		if sides[i], err = newSide(ctx, t, k); err != nil {
			return nil, err
		}
	}
	for round := range b.rounds {
		var costs [2]float64
		for _, i := range []int{round % 2, 1 - round%2} {
			if costs[i], err = sides[i].cost(ctx, trialTime); err != nil {
				return nil, err
			}
		}
		ratios = append(ratios, costs[1]/costs[0])
	}
	return ratios, nil
}

// startWithout starts the cluster of a trial. Its nodes skip the fast path that off names, if any.
func (b *bench) startWithout(ctx context.Context, t trial, off string) (*harness.Kvstore, error) {
	if err := os.Setenv(vary.EnvOff, off); err != nil { // the nodes inherit it
		return nil, err
	}
	var delay time.Duration
	if t.saves != savesCPU {
		delay = zoneDelay
	}
	dir := filepath.Join(b.dir, t.path.String(), string(t.saves), "off="+off)
	return harness.StartDistant(ctx, b.program, dir, t.nodes, delay, "cluster.profile="+t.profile)
}

// side is one of the two clusters of a trial.
type side struct {
	trial  trial
	nodes  *harness.Kvstore
	target target
	rate   float64 // of its last run, which sets the length of the next one
}

// newSide loads a cluster, and warms it up.
func newSide(ctx context.Context, t trial, k *harness.Kvstore) (side, error) {
	s := side{trial: t, nodes: k, target: kvstoreTarget("kvstore", k, false)}
	leader, err := harness.Leader(k.Nodes)
	if err != nil {
		return s, err
	}
	s.target.address, s.target.clients = k.Nodes[leader].Client, t.clients
	if t.saves == savesTime { // a node that has to forward has more of them
		s.target.address = k.Nodes[(leader+1)%t.nodes].Client
	} else {
		err = load(ctx, s.target.address, 0, trialKeys)
	}
	for i := 0; i < 3 && err == nil; i++ {
		_, err = s.cost(ctx, trialTime/2)
	}
	return s, err
}

// cost runs the load for about the time d, and returns the seconds or bytes that an operation takes.
func (s *side) cost(ctx context.Context, d time.Duration) (float64, error) {
	t := s.trial
	count := max(int(s.rate*d.Seconds())/t.workload.pipeline, 2*t.clients) * t.workload.pipeline
	sent := s.nodes.BytesBetweenNodes()
	before, err := harness.CPUTime(s.target.servers)
	if err != nil {
		return 0, err
	}
	m, err := t.program.run(ctx, s.target, t.workload, count, trialKeys)
	if err != nil {
		return 0, err
	}
	switch s.rate = m[opsPerSecond]; t.saves {
	case savesTime:
		return 1 / s.rate, nil
	case savesBytes:
		return float64(s.nodes.BytesBetweenNodes()-sent) / float64(count), nil
	}
	after, err := harness.CPUTime(s.target.servers)
	return after.Since(before).Seconds() / float64(count), err
}
