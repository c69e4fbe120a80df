//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
)

// The README has the kill, and this program's page the other faults.
var (
	killBlock   = publish.Block{Page: publish.Readme, Name: "failover"}
	faultsBlock = publish.Block{Page: "benchmarks/failover/README.md", Name: "faults"}
)

// titles are the names of faults and systems in the pages.
var titles = map[string]string{
	"pause": "SIGSTOP", "blackhole": "unreachable", "restart": "graceful restart",
	"profile": "kvstore, profile `redis`: the leader", "kvstore": "kvstore, profile `dynamo`",
	"redis": "Redis Cluster", "redis-1s": "Redis Cluster, node timeout of 1 s",
}

// outcome is the result of one fault in one system.
type outcome struct {
	fault, system string
	result
}

// checkPublishable returns an error unless the run measures whole blocks.
func (b *bench) checkPublishable() error {
	wholeFaults := slices.Equal(b.faults, allFaults) || slices.Equal(b.faults, allFaults[:1])
	if b.ill || !wholeFaults || !slices.Equal(b.systems, allSystems) {
		return errors.New("-publish goes with -faults kill, but not with -ill or other choices of faults or systems")
	}
	return errors.Join(publish.CheckRounds(b.rounds), publish.Check(killBlock, faultsBlock))
}

// systemsFor returns the systems that meet a fault. The pages have Redis Cluster only for a kill, because it waits
// for the same timeout whenever a node is lost.
func (b *bench) systemsFor(fault string) []string {
	if b.publish && fault != "kill" {
		return []string{"profile", "kvstore"}
	}
	return b.systems
}

// cells sums up the rounds of one fault in one system.
func cells(outcomes []outcome, fault, system string) []string {
	var gaps, failed, slow []float64
	var acknowledged, lost int
	for _, o := range outcomes {
		if o.fault == fault && o.system == system {
			gaps, failed, slow = append(gaps, o.writeGap.Seconds()), append(failed, float64(o.errors)), append(slow, float64(o.slow))
			acknowledged, lost = acknowledged+o.acknowledged, lost+o.lost
		}
	}
	return []string{titles[system], harness.WithRange(gaps, harness.Digits(2)), harness.WithRange(failed, publish.Count),
		harness.WithRange(slow, publish.Count), publish.Count(acknowledged), publish.Count(lost)}
}

// writePages replaces the blocks of the faults that were measured.
func (b *bench) writePages(machine string, outcomes []outcome) error {
	headings := []string{"longest gap in writes, s (min–max)", "errors", "requests over 100 ms", "acknowledged writes, all rounds", "of those lost"}
	kill, others := harness.Table{Text: 1}, harness.Table{Text: 2}
	kill.Add(append([]string{"`kill -9` of one node"}, headings...)...)
	others.Add(append([]string{"fault", "system"}, headings...)...)
	for _, fault := range b.faults {
		for _, system := range b.systemsFor(fault) {
			if row := cells(outcomes, fault, system); fault == "kill" {
				kill.Add(row...)
			} else {
				others.Add(append([]string{titles[fault]}, row...)...)
			}
		}
	}
	command := fmt.Sprint("go run ./benchmarks/failover -publish -rounds ", b.rounds)
	err := publish.Run{Command: command + " -faults kill", Machine: machine}.Write(killBlock, kill.Markdown())
	if err != nil || len(others.Rows) == 1 {
		return err
	}
	return publish.Run{Command: command, Machine: machine}.Write(faultsBlock, others.Markdown())
}

// awaitIdle waits for an idle machine if the figures go into the pages.
func (b *bench) awaitIdle(ctx context.Context) error {
	if !b.publish {
		return nil
	}
	return harness.AwaitIdle(ctx, b.progress)
}
