//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"kvstore/benchmarks/harness"
)

// This file measures the capacity that a cluster would have with a machine for each node: the inverse of the busiest
// machine's processor time for a request. One row confirms that with the rate of nodes that have equal quotas.

const (
	capacityKeys = 2000 // so few that memory has them
	// capacityQuota is in cores. The largest cluster and its clients fit on two.
	capacityQuota = 0.1
	redisCluster  = "Redis Cluster"
)

var capacitySizes = []int{3, 4, 6, 9}

// capacityLoad is a kind of requests, of which a round has a number for each machine. So the clients of all sizes spend
// the same share of a round on its beginning and end, when the machines are not full.
type capacityLoad struct {
	name     string
	requests int
	draw     func() [][]string
	isAtomic bool // it has transactions on several slots, which Redis Cluster refuses
}

// capacityLoads begins with the application.
func capacityLoads() []capacityLoad {
	command := applicationMix(capacityKeys)
	write := func() []string {
		for {
			if c := command(); c[0] != "GET" && c[0] != "HGETALL" {
				return c
			}
		}
	}
	some := func(n int, draw func() []string) (commands [][]string) {
		for range n {
			commands = append(commands, draw())
		}
		return commands
	}
	mget := func() []string {
		keys := some(20, func() []string { return []string{pageKey(rand.IntN(capacityKeys))} })
		return append([]string{"MGET"}, slices.Concat(keys...)...)
	}
	return []capacityLoad{
		{name: "the application", requests: 300, draw: func() [][]string { return some(16, command) }},
		{name: "its commands, one by one", requests: 1500, draw: func() [][]string { return some(1, command) }},
		{name: "pipelines of 16 writes", requests: 150, draw: func() [][]string { return some(16, write) }},
		{name: "`MGET` of 20 pages", requests: 200, draw: func() [][]string { return some(1, mget) }},
		{name: "the application, a tenth in `MULTI`", requests: 200, isAtomic: true, draw: func() [][]string {
			if rand.IntN(10) > 0 {
				return some(16, command)
			}
			return slices.Concat([][]string{{"MULTI"}}, some(3, write), [][]string{{"EXEC"}})
		}},
	}
}

// capacity prints a row for each store and load, and with -publish writes them into the page.
func (b *bench) capacity(ctx context.Context) error {
	table := &harness.Table{Text: 2}
	table.Add("capacity over that of three machines (min–max)", "store", "3: µs a request", "4", "6", "9", "failed requests")
	if err := harness.CheckQuotas(); err != nil {
		return err
	}
	if b.match.MatchString("quotas") {
		if err := b.confirmByQuotas(ctx, table); err != nil {
			return err
		}
	}
	if err := takeTurns(); err != nil {
		return fmt.Errorf("keep the servers on one processor: %w", err)
	}
	for _, store := range []string{"redis", "dynamo", redisCluster} {
		if !b.match.MatchString(store) {
			continue
		}
		if err := b.measureCapacity(ctx, table, store); err != nil {
			return fmt.Errorf("measure %s: %w", store, err)
		}
	}
	fmt.Fprintln(b.out)
	if err := table.Write(b.out); err != nil || !b.publish {
		return err
	}
	return b.published("capacity").Write(capacityBlock, table.Markdown())
}

// measureCapacity adds the rows of a store.
func (b *bench) measureCapacity(ctx context.Context, table *harness.Table, store string) error {
	fleets, err := b.startFleets(ctx, store)
	defer closeFleets(fleets)
	if err != nil {
		return err
	}
	for _, load := range capacityLoads() {
		if load.isAtomic && store == redisCluster {
			continue
		}
		b.say("capacity: %s, %s", store, load.name)
		costs, err := b.serveInTurns(fleets, load, (*fleet).busiestTime)
		if err != nil {
			return err
		}
		table.Add(append(capacityRow(load.name, store, costs), takeFailed(fleets))...)
	}
	return nil
}

// confirmByQuotas adds a row with the time that the application takes by the clock.
func (b *bench) confirmByQuotas(ctx context.Context, table *harness.Table) (err error) {
	var quotas harness.Quotas
	fleets, err := b.startFleets(ctx, "redis")
	defer func() { closeFleets(fleets); err = errors.Join(err, quotas.Remove()) }()
	for _, f := range fleets {
		for _, s := range f.servers {
			err = errors.Join(err, quotas.Add(s, capacityQuota))
		}
	}
	if err != nil {
		return err
	}
	b.say("capacity: quotas")
	costs, err := b.serveInTurns(fleets, capacityLoads()[0], (*fleet).wholeTime)
	if err == nil {
		load := fmt.Sprintf("the application, by the clock at %v of a core", capacityQuota)
		table.Add(append(capacityRow(load, "redis", costs), takeFailed(fleets))...)
	}
	return err
}

// serveInTurns gives all fleets requests from the same list. It returns the cost of one for each fleet and round. A first round
// only warms them up.
func (b *bench) serveInTurns(fleets []*fleet, load capacityLoad, measure func(*fleet, []parcel) (float64, error)) ([][]float64, error) {
	costs := make([][]float64, len(fleets))
	for round := range 1 + b.rounds {
		requests := make([][][]string, load.requests*slices.Max(capacitySizes))
		for i := range requests {
			requests[i] = load.draw()
		}
		for i, f := range fleets {
			count := load.requests * len(f.addresses)
			cost, err := measure(f, f.pack(requests[:count]))
			if err != nil {
				return nil, fmt.Errorf("%s on %d machines: %w", load.name, len(f.addresses), err)
			}
			if round > 0 {
				costs[i] = append(costs[i], cost/float64(count))
			}
		}
	}
	return costs, nil
}

// capacityRow has the cost of the first fleet, and the capacity of each other one over that of the first in its round.
func capacityRow(load, store string, costs [][]float64) []string {
	if store != redisCluster {
		store = "`" + store + "`"
	}
	row := []string{load, store, harness.Decimals(harness.Median(costs[0]), 0)}
	for _, rounds := range costs[1:] {
		gains := make([]float64, len(rounds))
		for i, cost := range rounds {
			gains[i] = costs[0][i] / cost
		}
		row = append(row, harness.WithRange(gains, harness.Digits(2)))
	}
	return row
}

// takeTurns keeps this process and its later children on one processor, where none interrupts another. So each finds
// work waiting, as a saturated machine does.
func takeTurns() error {
	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return err
	}
	first := 0
	for !allowed.IsSet(first) {
		first++
	}
	one.Set(first)
	threads, err := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name()) // the kernel writes numbers
		err = errors.Join(err, unix.SchedSetaffinity(id, &one), unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_BATCH}, 0))
	}
	return errors.Join(err, os.Setenv("GOMAXPROCS", "2"))
}
