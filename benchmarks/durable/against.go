//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
)

// otherName is the column of the build of -against.
const otherName = "other"

// compare measures two builds of kvstore on the machine's disk. They take turns in every round.
func (b *bench) compare(ctx context.Context, out io.Writer, dir string) error {
	var clusters []*cluster
	for _, s := range []system{kvstoreOf(b.against, otherName, harness.Durable), b.kvstore(durableName, harness.Durable)} {
		c, err := s.startLoaded(ctx, filepath.Join(dir, s.name), new(disks))
		if err != nil {
			return fmt.Errorf("start %s: %w", s.name, err)
		}
		defer c.close()
		clusters = append(clusters, c)
	}
	var rows []row
	for _, l := range slices.Concat(loads, hotLoads) {
		if !b.match.MatchString(l.name) {
			continue
		}
		runs, err := b.measureLoad(ctx, clusters, l)
		if err != nil {
			return err
		}
		rows = append(rows, row{load: l.name, runs: runs})
	}
	_, err := fmt.Fprint(out, "\n", comparisonTable(rows).Markdown(), "\n", refusals(rows))
	return err
}

// comparisonTable has the processor time of the three nodes, and the rates. A ratio divides kvstore by the other build in
// the same round. That of all rounds also has the compactions, which a median may leave out.
func comparisonTable(rows []row) *harness.Table {
	table := &harness.Table{Text: 1}
	table.Add(diskName(0), "CPU µs: "+otherName, durableName, "ratio (min–max)", "of all rounds",
		"operations/s: "+otherName, durableName, "ratio (min–max)")
	for _, r := range rows {
		var cpu []float64
		for round, run := range r.runs[durableName] {
			cpu = append(cpu, run.cpuPerOperation()/r.runs[otherName][round].cpuPerOperation())
		}
		table.Add(r.load, r.cpuCell(otherName), r.cpuCell(durableName), harness.WithRange(cpu, harness.Digits(2)),
			fmt.Sprintf("%.2f", sumOf(r.runs[durableName]).cpuPerOperation()/sumOf(r.runs[otherName]).cpuPerOperation()),
			publish.Count(harness.Median(r.rates(otherName))), publish.Count(harness.Median(r.rates(durableName))), r.ratioCell(otherName))
	}
	return table
}

// sumOf returns the operations and the processor time of some runs.
func sumOf(runs []result) (sum result) {
	for _, r := range runs {
		sum.operations, sum.cpu = sum.operations+r.operations, sum.cpu+r.cpu
	}
	return sum
}
