//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
)

// This file measures what four and nine machines serve beside three. A quota of processor time stands for a machine. The
// clusters stay up and take short turns, so that a change in the speed of the host meets all of them.

const (
	// machineShare is in cores. Nine machines and their clients fit on two.
	machineShare = 0.125
	// machinePeriod is shorter than the kernel's default. After a pause of 100 ms, nodes would doubt each other.
	machinePeriod = 20 * time.Millisecond
	// capacityRounds is large, and a turn is short. The speed of a virtual machine changes several times a second.
	capacityRounds = 20

	capacityKeys  = 100_000 // of SET and GET
	capacityPages = 2000    // and as many sessions; memory has them all
	// drawnCommands is how many commands a load has. Its clients repeat them.
	drawnCommands = 200_000
)

// The stores whose clients send each command to the master of its key. The others are profiles with plain clients.
const shardProfile, redisCluster = "redis-cluster", "Redis Cluster"

func hasClusterClients(store string) bool { return store == shardProfile || store == redisCluster }

// capacitySizes are the machines of the clusters. The others are compared with the first.
var capacitySizes = []int{3, 4, 9}

// capacityLoad is a kind of requests.
type capacityLoad struct {
	name     string
	clients  int // of each machine
	pipeline int
	draw     func() []string
	// second returns the second key of a transaction for the first. If it is set, each drawn SET becomes a MULTI of two.
	second func(key string) string
}

// untaggedMulti is the load that clients of a cluster cannot send.
const untaggedMulti = "`MULTI` without a hash tag"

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
	mixed := func() []string {
		if rand.IntN(5) == 0 {
			return set()
		}
		return get()
	}
	return []capacityLoad{
		{"`GET`", 100, 1, get, nil},
		{"`GET -P 16`", 25, 16, get, nil},
		{"`MGET` of 16 keys", 25, 1, mget, nil},
		{"`SET`", 100, 1, set, nil},
		{"`SET -P 16`", 25, 16, set, nil},
		{"pipelines of 100", 4, 100, mixed, nil},
		{"the application", 32, 16, harness.ApplicationMix(capacityPages), nil},
		{"`MULTI` with a hash tag", 25, 1, set, func(key string) string { return "{" + key + "}:second" }},
		{untaggedMulti, 25, 1, set, func(string) string { return get()[1] }},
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
		if l.second != nil {
			set := commands[0]
			commands = [][]string{{"MULTI"}, set, {"SET", l.second(set[1]), set[2]}, {"EXEC"}}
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
	table.Add("load", "store", "operations/s of three", "four over three (min–max)", "nine over three (min–max)", "quotas used, %", "failed requests")
	for _, store := range []string{"redis", shardProfile, "dynamo", redisCluster} {
		loads := slices.DeleteFunc(capacityLoads(), func(l capacityLoad) bool {
			return !b.match.MatchString(store+" "+l.name) || l.name == untaggedMulti && hasClusterClients(store)
		})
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
		table.Add(capacityRow(load.name, store, turns)...)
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

// capacityRow has the median of the first fleet, and for each other one the median of its ratios within the rounds.
func capacityRow(load, store string, turns [][]turn) []string {
	if store != redisCluster {
		store = "`" + store + "`"
	}
	small := turns[0]
	row := []string{load, store, publish.Count(summarize(small).rate)}
	for _, large := range turns[1:] {
		gains := make([]float64, len(small))
		for i := range gains {
			gains[i] = large[i].rate / small[i].rate
		}
		row = append(row, harness.WithRange(gains, harness.Digits(2)))
	}
	var used, failed []string
	for _, ofFleet := range turns {
		all := summarize(ofFleet)
		used, failed = append(used, fmt.Sprintf("%.0f", 100*all.used)), append(failed, fmt.Sprint(all.failed))
	}
	return append(row, strings.Join(used, "; "), strings.Join(failed, "; "))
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
