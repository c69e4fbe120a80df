//go:build linux

package main

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"

	"kvstore/benchmarks/harness"
)

// column returns a figure of every run.
func column(runs []measurement, figure int) (values []float64) {
	for _, m := range runs {
		values = append(values, m[figure])
	}
	return values
}

// medianRatio returns the median of the ratios of a figure to the reference's in the same round.
func medianRatio(runs, reference []measurement, figure int) float64 {
	ratios := column(runs, figure)
	for i := range ratios {
		ratios[i] /= reference[i][figure]
	}
	return harness.Median(ratios)
}

// writeTable prints the medians of all rounds. The reference has no ratios.
func writeTable(w io.Writer, comparisons []*comparison) error {
	table := harness.Table{Text: 2, Groups: []string{"", "", "operations/s", "", "latency ms", "", "", "server/op", "", "", "ratio to the first", "", ""}}
	table.Add("workload", "server", "median", "min-max", "p50", "p99", "max", "CPU µs", "disk B", "allocs", "ops/s", "p99", "CPU")
	for _, c := range comparisons {
		name := c.title()
		for i, runs := range c.runs {
			median := func(figure, decimals int) string {
				return harness.Decimals(harness.Median(column(runs, figure)), decimals)
			}
			ratio := func(figure int) string { return harness.Decimals(medianRatio(runs, c.runs[0], figure), 2) }
			rates := column(runs, opsPerSecond)
			row := []string{name, c.targets[i], harness.Thousands(harness.Median(rates)),
				harness.Thousands(slices.Min(rates)) + "-" + harness.Thousands(slices.Max(rates)),
				median(p50, 2), median(p99, 2), median(longest, 1), median(cpuPerOp, 2), median(bytesPerOp, 0), "", "", "", ""}
			if i > 0 {
				allocs := max(0, harness.Median(column(runs, allocsPerOp)))
				copy(row[9:], []string{harness.Decimals(allocs, 2), ratio(opsPerSecond), ratio(p99), ratio(cpuPerOp)})
			}
			table.Add(row...)
			name = ""
		}
	}
	return table.Write(w)
}

// writeCSV writes a line for every run.
func writeCSV(name string, comparisons []*comparison) error {
	lines := [][]string{{"part", "workload", "target", "round", "operations", "ops_per_second",
		"p50_ms", "p99_ms", "max_ms", "server_cpu_us_per_op", "server_allocations_per_op", "disk_bytes_per_op"}}
	for _, c := range comparisons {
		for i, runs := range c.runs {
			for round, m := range runs {
				line := []string{c.part, c.workload.String(), c.targets[i], strconv.Itoa(round + 1), strconv.Itoa(c.operations), harness.Decimals(m[opsPerSecond], 0)}
				for _, value := range m[p50:] {
					line = append(line, harness.Decimals(value, 3))
				}
				lines = append(lines, line)
			}
		}
	}
	f, err := os.Create(name)
	if err == nil {
		err = errors.Join(csv.NewWriter(f).WriteAll(lines), f.Close())
	}
	if err != nil {
		return fmt.Errorf("write the runs: %w", err)
	}
	return nil
}
