//go:build linux

package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
)

// row has the runs of all systems for one disk and one load.
type row struct {
	delay time.Duration
	flush float64 // milliseconds, from disks.timeFlush
	load  string
	runs  map[string][]result // by the name of the system, in the order of the rounds
}

// report prints the tables, and with -publish writes them into the page.
func (b *bench) report(out io.Writer, machine string, rows []row) error {
	var names, parts []string
	for _, p := range b.peers {
		names = append(names, p.name)
	}
	for same := range slices.Chunk(rows, len(loads)) {
		parts = append(parts, rateTable(same, names).Markdown())
		if same[0].delay == 0 {
			parts = append(parts, cpuTable(same, names).Markdown())
		}
	}
	if list := refusals(rows); list != "" {
		parts = append(parts, "Failed requests, which the rates do not count:\n\n"+list)
	}
	text := strings.Join(parts, "\n")
	if _, err := fmt.Fprint(out, "\n", text); err != nil || !b.publish {
		return err
	}
	command := fmt.Sprintf("make bench-durable FLAGS='-publish -rounds %d -seconds %v'", b.rounds, b.runTime.Seconds())
	return publish.Run{Command: command, Machine: machine}.Write(block, text)
}

// rateTable has the rows of one disk.
func rateTable(rows []row, peers []string) *harness.Table {
	table := &harness.Table{Text: 1}
	title := fmt.Sprintf("%s (a flush takes %.1f ms): operations/s (min–max)", diskName(rows[0].delay), rows[0].flush)
	headings := slices.Concat([]string{title}, peers, []string{durableName, "over the best peer"})
	if rows[0].delay == 0 {
		headings = append(headings, everySecondName, "over "+everySecondName)
	}
	table.Add(headings...)
	for _, r := range rows {
		cells := []string{r.load}
		for _, name := range peers {
			cells = append(cells, r.rateCell(name))
		}
		cells = append(cells, r.rateCell(durableName), r.ratioCell(r.best(peers)))
		if r.delay == 0 {
			cells = append(cells, r.rateCell(everySecondName), r.ratioCell(everySecondName))
		}
		table.Add(cells...)
	}
	return table
}

// cpuTable has the processor time of the three servers over all rounds, for the machine's disk.
func cpuTable(rows []row, peers []string) *harness.Table {
	table, names := &harness.Table{Text: 1}, slices.Concat(peers, []string{durableName, everySecondName})
	table.Add(append([]string{diskName(0) + ": CPU µs per operation"}, names...)...)
	for _, r := range rows {
		cells := []string{r.load}
		for _, name := range names {
			cells = append(cells, r.cpuCell(name))
		}
		table.Add(cells...)
	}
	return table
}

// refusals returns a list with an item for each cell and each kind of failed request in it.
func refusals(rows []row) (lines string) {
	for _, r := range rows {
		for _, name := range slices.Sorted(maps.Keys(r.runs)) {
			counts := map[string]int{}
			for _, run := range r.runs[name] {
				for kind, count := range run.refused {
					counts[kind] += count
				}
			}
			for _, kind := range slices.Sorted(maps.Keys(counts)) {
				lines += fmt.Sprintf("- %s; %s; %s: %d (%s)\n", diskName(r.delay), r.load, name, counts[kind], kind)
			}
		}
	}
	return lines
}

func (r row) rates(name string) (rates []float64) {
	for _, run := range r.runs[name] {
		rates = append(rates, run.rate())
	}
	return rates
}

// best returns the peer with the highest median rate, or "" if no peer has served the load.
func (r row) best(peers []string) (best string) {
	var highest float64
	for _, name := range peers {
		if rates := r.rates(name); rates != nil && harness.Median(rates) > highest {
			best, highest = name, harness.Median(rates)
		}
	}
	return best
}

func (r row) rateCell(name string) string {
	if r.runs[name] == nil {
		return ""
	}
	return harness.WithRange(r.rates(name), publish.Count)
}

// ratioCell divides the rate of kvstore by the rate of another system in the same round.
func (r row) ratioCell(other string) string {
	if r.runs[other] == nil {
		return ""
	}
	ratios := r.rates(durableName)
	for round, rate := range r.rates(other) {
		ratios[round] /= rate
	}
	return harness.WithRange(ratios, harness.Digits(2))
}

func (r row) cpuCell(name string) string {
	var all result
	for _, run := range r.runs[name] {
		all.operations += run.operations
		all.cpu += run.cpu
	}
	if all.operations == 0 {
		return ""
	}
	return harness.Decimals(float64(all.cpu.Microseconds())/float64(all.operations), 1)
}
