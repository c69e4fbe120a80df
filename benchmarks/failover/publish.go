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
	killBlock    = publish.Block{Page: publish.Readme, Name: "failover"}
	faultsBlock  = publish.Block{Page: "benchmarks/failover/README.md", Name: "faults"}
	illnessBlock = publish.Block{Page: faultsBlock.Page, Name: "illnesses"}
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
	if !wholeFaults || !slices.Equal(b.systems, allSystems) {
		return errors.New("-publish goes with -faults kill, but not with other choices of faults or systems")
	}
	return publish.Check(killBlock, faultsBlock, illnessBlock)
}

// writePages replaces the blocks that have outcomes.
func writePages(machine string, outcomes []outcome) error {
	headings := []string{"longest gap in writes", "errors", "requests over 100 ms", "acknowledged writes", "of those lost"}
	kill, others := harness.Table{Text: 1}, harness.Table{Text: 2}
	kill.Add(append([]string{"`kill -9` of one node"}, headings...)...)
	others.Add(append([]string{"fault", "system"}, headings...)...)
	for _, o := range outcomes {
		row := []string{titles[o.system], fmt.Sprintf("%.2f s", o.writeGap.Seconds())}
		for _, count := range []int{o.errors, o.slow, o.acknowledged, o.lost} {
			row = append(row, publish.Count(count))
		}
		if o.fault == "kill" {
			kill.Add(row...)
		} else {
			others.Add(append([]string{titles[o.fault]}, row...)...)
		}
	}
	const command = "go run ./benchmarks/failover -publish"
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
