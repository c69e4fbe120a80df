package main

import (
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"kvstore/benchmarks/engine/internal/engines"
	"kvstore/benchmarks/harness"
)

// rival is the engine that the aims compare with.
const rival = "pebble"

// stallAim is the longest time that a write may take.
const stallAim = 50 * time.Millisecond

// aim returns the least ratio of our rate to the rival's that a workload has to reach, or 0.
func aim(workload string) float64 {
	switch workload {
	case "fill-1", "fill-16", "fill-1k", "overwrite", "ycsb-a", "ycsb-b", "durable-1", "durable-16", "durable-64", "delete", "checkpoint":
		return 1.3
	case "read-1", "read-16":
		return 1.5
	case "missing":
		return 3
	case "scan-slot", "large-read":
		return 1
	}
	return 0
}

// figure returns one figure of a run.
type figure func(r *run) float64

func rate(r *run) float64    { return r.Rate }
func cpu(r *run) float64     { return float64(r.CPU) }
func longest(r *run) float64 { return float64(r.Longest) }
func written(r *run) float64 { return r.Written }
func onDisk(r *run) float64  { return float64(r.Stored) }
func memory(r *run) float64  { return float64(r.Memory) }

// of returns the runs of a workload on an engine, by round.
func (b *bench) of(workload, engine string) (found []run) {
	for _, r := range b.runs {
		if r.workload == workload && r.engine == engine {
			found = append(found, r)
		}
	}
	return found
}

func median(runs []run, f figure) float64 {
	var all []float64
	for i := range runs {
		all = append(all, f(&runs[i]))
	}
	return harness.Median(all)
}

// ratios returns the ratios of a figure of one engine to that of another, in ascending order. Each
// ratio is from a round that both engines had.
func (b *bench) ratios(workload, engine, other string, f figure) (all []float64) {
	for _, r := range b.of(workload, engine) {
		for _, o := range b.of(workload, other) {
			if r.round == o.round {
				all = append(all, f(&r)/max(f(&o), 1))
			}
		}
	}
	slices.Sort(all)
	return all
}

// ratio returns the median of the ratios, or 0 without a common round.
func (b *bench) ratio(workload, engine, other string, f figure) float64 {
	all := b.ratios(workload, engine, other, f)
	if len(all) == 0 {
		return 0
	}
	return harness.Median(all)
}

// toRival returns the ratio of one of our figures to the rival's.
func (b *bench) toRival(workload string, f figure) float64 {
	return b.ratio(workload, engines.Ours, rival, f)
}

// cpuRatio returns the ratio of the rival's processor time to ours. It is the ratio of the rates
// that a machine without other work would show.
func (b *bench) cpuRatio(workload string) float64 { return b.ratio(workload, rival, engines.Ours, cpu) }

// printStage prints the medians of a stage's workloads.
func (b *bench) printStage(s *stage) {
	for _, w := range s.workloads {
		fmt.Fprintf(b.out, "\n%s, %d rounds, %.0f s into the run\n", w, len(b.of(w, engines.Ours)), time.Since(b.began).Seconds())
		t := tabwriter.NewWriter(b.out, 0, 0, 2, ' ', tabwriter.AlignRight)
		fmt.Fprint(t, "engine\tops/s\tours/it\tp50\tp99\tp99.9\tlongest\tCPU\tallocs\twritten\tstored MB\tmemory MB\t\n")
		for _, engine := range b.options.engines {
			runs := b.of(w, engine)
			if len(runs) == 0 {
				fmt.Fprintf(t, "%s\t-\t\t\t\t\t\t\t\t\t\t\t\n", engine)
				continue
			}
			fmt.Fprintf(t, "%s\t%.0f\t%s\t", engine, median(runs, rate), showRatio(b.ratio(w, engines.Ours, engine, rate)))
			for _, f := range []figure{
				func(r *run) float64 { return float64(r.P50) }, func(r *run) float64 { return float64(r.P99) },
				func(r *run) float64 { return float64(r.P999) }, longest, cpu,
			} {
				fmt.Fprintf(t, "%s\t", short(median(runs, f)))
			}
			fmt.Fprintf(t, "%.1f\t%.0f\t%.1f\t%.0f\t %s\n", median(runs, func(r *run) float64 { return r.Allocations }),
				median(runs, written), median(runs, onDisk)/1e6, median(runs, memory)/1e6, runs[len(runs)-1].Note)
		}
		t.Flush()
	}
}

// printSummary prints a line for each workload.
func (b *bench) printSummary(list []stage) {
	fmt.Fprintf(b.out, "\nMedians of at most %d rounds, in operations a second. \"ratio\" is the rate of %s divided by that of %s.\n"+
		"CPU is %[3]s's processor time for an operation divided by %[2]s's. written, stored and memory are\n%[2]s's bytes divided by %[3]s's.\n",
		b.options.rounds, engines.Ours, rival)
	t := tabwriter.NewWriter(b.out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(t, "workload\t")
	for _, engine := range b.options.engines {
		fmt.Fprintf(t, "%s\t", engine)
	}
	fmt.Fprint(t, "ratio (min–max)\taim\tCPU\twritten\tstored\tmemory\tour stall\tits stall\t\n")
	for _, s := range list {
		for _, w := range s.workloads {
			fmt.Fprintf(t, "%s\t", w)
			for _, engine := range b.options.engines {
				fmt.Fprintf(t, "%s\t", b.medianRate(w, engine))
			}
			fmt.Fprintf(t, "%s\t", b.spread(w))
			for _, ratio := range []float64{aim(w), b.cpuRatio(w), b.toRival(w, written), b.toRival(w, onDisk), b.toRival(w, memory)} {
				fmt.Fprintf(t, "%s\t", showRatio(ratio))
			}
			fmt.Fprintf(t, "%s\t%s\t %s\n", b.stall(w, engines.Ours), b.stall(w, rival), b.missed(w))
		}
	}
	t.Flush()
}

// medianRate formats the rate of an engine, and marks one that had fewer rounds than kvstore.
func (b *bench) medianRate(workload, engine string) string {
	runs := b.of(workload, engine)
	if len(runs) == 0 {
		return "-"
	}
	shown := harness.Decimals(median(runs, rate), 0)
	if len(runs) < len(b.of(workload, engines.Ours)) {
		shown += fmt.Sprintf(" (of %d)", len(runs))
	}
	return shown
}

// spread formats the median ratio of our rate to the rival's, with the least and the largest.
func (b *bench) spread(workload string) string {
	all := b.ratios(workload, engines.Ours, rival, rate)
	if len(all) == 0 {
		return ""
	}
	return harness.WithRange(all, showRatio)
}

// stall shows the longest operation of a workload.
func (b *bench) stall(workload, engine string) string {
	runs := b.of(workload, engine)
	if len(runs) == 0 {
		return "-"
	}
	return short(median(runs, longest))
}

// missed names the aims that a workload misses. amplify may not write more bytes than the rival,
// and fill-1k may not take more memory.
func (b *bench) missed(workload string) (missed string) {
	if r := b.toRival(workload, rate); r != 0 && r < aim(workload) {
		missed = "below"
	}
	runs := b.of(workload, engines.Ours)
	if aim(workload) != 0 && len(runs) > 0 && median(runs, longest) > float64(stallAim) {
		missed += " stalls"
	}
	if workload == "amplify" && b.toRival(workload, written) > 1 {
		missed += " writes more"
	}
	if workload == "fill-1k" && b.toRival(workload, memory) > 1 {
		missed += " takes more memory"
	}
	return missed
}

func showRatio(r float64) string {
	if r == 0 {
		return ""
	}
	return harness.Decimals(r, 2)
}

// short formats nanoseconds with about three digits.
func short(ns float64) string {
	d := time.Duration(ns)
	switch {
	case d < 10*time.Microsecond:
		return d.Round(10 * time.Nanosecond).String()
	case d < 10*time.Millisecond:
		return d.Round(time.Microsecond).String()
	}
	return d.Round(time.Millisecond).String()
}

// writeCSV writes every run. Durations are in nanoseconds.
func (b *bench) writeCSV() error {
	f, err := os.Create(b.options.csv)
	if err != nil {
		return err
	}
	rows := [][]string{{"workload", "engine", "round", "operations", "per second", "p50 ns", "p99 ns", "p99.9 ns", "longest ns",
		"cpu ns", "allocations", "bytes written", "bytes stored", "bytes of memory", "note"}}
	for _, r := range b.runs {
		row := []string{r.workload, r.engine, strconv.Itoa(r.round + 1), strconv.FormatInt(r.Operations, 10), harness.Decimals(r.Rate, 1)}
		for _, d := range []time.Duration{r.P50, r.P99, r.P999, r.Longest, r.CPU} {
			row = append(row, strconv.FormatInt(int64(d), 10))
		}
		rows = append(rows, append(row, harness.Decimals(r.Allocations, 2), harness.Decimals(r.Written, 1),
			strconv.FormatInt(r.Stored, 10), strconv.FormatInt(r.Memory, 10), r.Note))
	}
	return errors.Join(csv.NewWriter(f).WriteAll(rows), f.Close())
}
