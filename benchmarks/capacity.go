//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
)

// This file measures what nine machines serve beside three. A quota of processor time stands for a machine. Both
// clusters stay up and take short turns, so that a change in the speed of the host meets both.

const (
	// machineShare is in cores. Nine machines and their clients fit on two.
	machineShare = 0.125
	// machinePeriod is shorter than the kernel's default. After a pause of 100 ms, nodes would doubt each other.
	machinePeriod = 20 * time.Millisecond
	// capacityRounds is large, and a turn is short. The speed of a virtual machine changes several times a second.
	capacityRounds = 60

	capacityKeys  = 100_000 // of SET and GET
	capacityPages = 2000    // and as many sessions; memory has them all
	// drawnCommands is how many commands a load has. Its clients repeat them.
	drawnCommands = 200_000
	redisCluster  = "Redis Cluster"
)

// capacitySizes are the machines of the two clusters.
var capacitySizes = []int{3, 9}

// capacityLoad is a kind of requests.
type capacityLoad struct {
	name     string
	clients  int // of each machine
	pipeline int
	draw     func() []string
}

// capacityLoads has the reads first. Work that writes have left for the background would count against them.
func capacityLoads() []capacityLoad {
	get := func() []string { return []string{"GET", harness.Key(rand.IntN(capacityKeys))} }
	set := func() []string { return setKey(rand.IntN(capacityKeys)) }
	mget := func() []string {
		command := []string{"MGET"}
		for range 16 {
			command = append(command, get()[1])
		}
		return command
	}
	return []capacityLoad{
		{"`GET`", 100, 1, get},
		{"`GET -P 16`", 25, 16, get},
		{"`MGET` of 16 keys", 25, 1, mget},
		{"`SET`", 100, 1, set},
		{"`SET -P 16`", 25, 16, set},
		{"the application", 32, 16, harness.ApplicationMix(capacityPages)},
	}
}

func setKey(n int) []string { return []string{"SET", harness.Key(n), value(n)} }

// requests draws the requests of the load.
func (l capacityLoad) requests() (requests [][][]string) {
	for words := 0; words < 2*drawnCommands; {
		commands := make([][]string, l.pipeline)
		for i := range commands {
			commands[i] = l.draw()
			words += len(commands[i])
		}
		requests = append(requests, commands)
	}
	return requests
}

// capacity prints a row for each store and load, and with -publish writes them into the page.
func (b *bench) capacity(ctx context.Context) error {
	// Go chooses that for a process that starts under such a quota. The nodes get theirs when they have their data.
	if err := os.Setenv("GOMAXPROCS", "2"); err != nil {
		return err
	}
	table := &harness.Table{Text: 2}
	table.Add("load", "store", "commands/s of three", "of nine", "nine over three (min–max)", "quotas used, %", "failed requests")
	for _, store := range []string{"redis", "dynamo", redisCluster} {
		loads := slices.DeleteFunc(capacityLoads(), func(l capacityLoad) bool { return !b.match.MatchString(store + " " + l.name) })
		if len(loads) == 0 {
			continue
		}
		if err := b.measureCapacity(ctx, table, store, loads); err != nil {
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
func (b *bench) measureCapacity(ctx context.Context, table *harness.Table, store string, loads []capacityLoad) (err error) {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	quotas := harness.Quotas{Period: machinePeriod}
	fleets, err := b.startFleets(ctx, store)
	defer func() { closeFleets(fleets); err = errors.Join(err, quotas.Remove()) }()
	if err != nil {
		return err
	}
	for _, f := range fleets {
		for _, servers := range f.machines() {
			if err := quotas.Add(machineShare, servers...); err != nil {
				return err
			}
		}
	}
	for _, load := range loads {
		b.say("capacity: %s, %s", store, load.name)
		turns, err := b.takeTurns(ctx, fleets, load)
		if err != nil {
			return fmt.Errorf("%s: %w", load.name, err)
		}
		table.Add(capacityRow(load.name, store, turns[0], turns[1])...)
	}
	return nil
}

// takeTurns gives all fleets the same requests. It returns the turns of each fleet.
func (b *bench) takeTurns(ctx context.Context, fleets []*fleet, load capacityLoad) ([][]turn, error) {
	requests, parcels := load.requests(), make([][]parcel, len(fleets))
	for i, f := range fleets {
		parcels[i] = f.pack(requests)
	}
	turns := make([][]turn, len(fleets))
	for range b.rounds {
		for i, f := range fleets {
			t, err := f.takeTurn(ctx, parcels[i], load.clients)
			if err != nil {
				return nil, fmt.Errorf("%d machines: %w", len(f.addresses), err)
			}
			t.rate *= float64(load.pipeline)
			turns[i] = append(turns[i], t)
		}
	}
	return turns, nil
}

// capacityRow has the medians of two fleets, and the median of their ratios within the rounds.
func capacityRow(load, store string, small, large []turn) []string {
	if store != redisCluster {
		store = "`" + store + "`"
	}
	gains := make([]float64, len(small))
	for i := range gains {
		gains[i] = large[i].rate / small[i].rate
	}
	s, l := summarize(small), summarize(large)
	return []string{load, store, publish.Count(s.rate), publish.Count(l.rate), harness.WithRange(gains, harness.Digits(2)),
		fmt.Sprintf("%.0f; %.0f", 100*s.used, 100*l.used), fmt.Sprintf("%d; %d", s.failed, l.failed)}
}

// summarize returns the medians of some turns, and the sum of their failed requests.
func summarize(turns []turn) (all turn) {
	var rates, used []float64
	for _, t := range turns {
		rates, used = append(rates, t.rate), append(used, t.used)
		all.failed += t.failed
	}
	all.rate, all.used = harness.Median(rates), harness.Median(used)
	return all
}
