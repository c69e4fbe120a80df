//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"kvstore/benchmarks/harness"
)

// The files that -publish writes, from the root of the repository.
const (
	resultsPage = "benchmarks/README.md"
	chartFile   = "benchmarks/ratios.svg"
	scalePage   = "docs/internals/scale.md"
)

// A page has its measured text between these lines.
const beginMark, endMark = "<!-- measured -->\n", "<!-- end of measured -->\n"

// resultStages has the strings, a write to each kind of collection, a stream and a script.
func resultStages() []stage {
	list := slices.Clone(stages[:])
	for _, test := range []string{"LPUSH", "HSET", "ZADD", "XADD", "rate limiter"} {
		list = append(list, stage{workloads: []workload{{test, 1}, {test, 16}}})
	}
	return list
}

// results measures the tables of resultsPage, and writes them and the chart.
func (b *bench) results(ctx context.Context) error {
	if b.kvrocks == "" {
		return errors.New("-publish needs the program kvrocks in the path")
	}
	if _, _, err := readPage(resultsPage); err != nil {
		return err
	}
	if err := b.partOf(ctx, "sizes", b.startSizes, resultStages()); err != nil {
		return err
	}
	sizes := b.comparisons
	if err := b.part(ctx, "three nodes", b.startClusters); err != nil {
		return err
	}
	var memory strings.Builder
	b.out = io.MultiWriter(b.out, &memory)
	if err := b.memory(ctx); err != nil {
		return err
	}
	text := indented(b.machine.String()) +
		"\n### Beside one Redis and one Kvrocks\n\n" + resultTables(sizes) +
		"\n### Three nodes beside Redis Cluster\n\n" + resultTables(b.comparisons[len(sizes):]) +
		"\n### Memory\n\n" + indented(memory.String())
	return errors.Join(writePage(resultsPage, text), os.WriteFile(chartFile, []byte(chart(sizes)), 0o644))
}

// resultTables returns two tables with a column for each target: the rates, and the costs. The best
// rate and the least processor time of a row are bold.
func resultTables(comparisons []*comparison) string {
	rates, costs := harness.Table{Text: 1}, harness.Table{Text: 1}
	rates.Add(append([]string{"thousand operations/s (min–max)"}, comparisons[0].targets...)...)
	costs.Add(append([]string{"CPU µs per operation (p99 ms)"}, comparisons[0].targets...)...)
	for _, c := range comparisons {
		rate, cpu, late := c.medians(opsPerSecond), c.medians(cpuPerOp), c.medians(p99)
		rateRow, costRow := []string{c.title()}, []string{c.title()}
		for i, runs := range c.runs {
			all := column(runs, opsPerSecond)
			rateRow = append(rateRow, fmt.Sprintf("%s (%.0f–%.0f)",
				bold(harness.Decimals(rate[i]/1000, 0), rate[i] == slices.Max(rate)), slices.Min(all)/1000, slices.Max(all)/1000))
			costRow = append(costRow, fmt.Sprintf("%s (%.1f)", bold(harness.Decimals(cpu[i], 1), cpu[i] == slices.Min(cpu)), late[i]))
		}
		rates.Add(rateRow...)
		costs.Add(costRow...)
	}
	return rates.Markdown() + "\n" + costs.Markdown()
}

// medians returns the median of a figure for each target.
func (c *comparison) medians(figure int) (all []float64) {
	for _, runs := range c.runs {
		all = append(all, harness.Median(column(runs, figure)))
	}
	return all
}

func bold(text string, yes bool) string {
	if yes {
		return "**" + text + "**"
	}
	return text
}

// indented returns text as a block of code in Markdown.
func indented(text string) string {
	var block strings.Builder
	for line := range strings.SplitSeq(strings.Trim(text, "\n"), "\n") {
		block.WriteString(strings.TrimRight("    "+line, " ") + "\n")
	}
	return block.String()
}

// readPage returns the text of a page before and after its marks.
func readPage(name string) (before, after string, err error) {
	page, err := os.ReadFile(name)
	if err != nil {
		return "", "", fmt.Errorf("-publish runs in the root of the repository: %w", err)
	}
	before, rest, _ := strings.Cut(string(page), beginMark)
	_, after, found := strings.Cut(rest, endMark)
	if !found {
		return "", "", fmt.Errorf("%s lacks the lines %q and %q", name, beginMark, endMark)
	}
	return before, after, nil
}

// writePage replaces the text between the marks of a page.
func writePage(name, text string) error {
	before, after, err := readPage(name)
	if err != nil {
		return err
	}
	return os.WriteFile(name, []byte(before+beginMark+"\n"+text+"\n"+endMark+after), 0o644)
}
