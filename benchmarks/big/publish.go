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

// The README has the rates of one server. The page on scale has what they cost the disk, and the cluster.
var (
	ratesBlock   = publish.Block{Page: publish.Readme, Name: "beyond memory"}
	diskBlock    = publish.Block{Page: publish.ScalePage, Name: "disk"}
	clusterBlock = publish.Block{Page: publish.ScalePage, Name: "events"}
)

// step is one line of the results.
type step struct {
	part, name string
	totals
	disk   float64 // bytes written for each byte of a load, KB read for each command, or the size over the live data
	result string
}

// checkPublishable returns an error unless the run measures whole blocks.
func checkPublishable(ctx context.Context, only string, ratio float64) error {
	switch {
	case slices.Contains([]string{"kvstore", "kvrocks", "blobs"}, only) || ratio != usualRatio:
		return errors.New("-publish goes with -only single or cluster, but not with other parts or -ratio")
	case only != "cluster" && harness.KvrocksVersion(ctx) == "":
		return errors.New("-publish needs the program kvrocks in the path")
	}
	return publish.Check(ratesBlock, diskBlock, clusterBlock)
}

// figures returns the rates of a step in all rounds, and its costs on the disk.
func (b *bench) figures(part, name string) (rates, disk []float64) {
	for _, s := range b.steps {
		if s.part == part && s.name == name {
			rates, disk = append(rates, s.rate()), append(disk, s.disk)
		}
	}
	return rates, disk
}

func (b *bench) hasRun(part string) bool {
	return slices.ContainsFunc(b.steps, func(s step) bool { return s.part == part })
}

// withRange formats the median of rates, with the least and the greatest.
func withRange(rates []float64) string {
	if len(rates) == 1 {
		return publish.Count(rates[0])
	}
	return fmt.Sprintf("%s (%s–%s)", publish.Count(harness.Median(rates)), publish.Count(slices.Min(rates)), publish.Count(slices.Max(rates)))
}

// writePages replaces the blocks of the parts that have run.
func (b *bench) writePages(machine string) (err error) {
	size := fmt.Sprintf("%g GB in %s MB of memory", float64(b.data)/gigabyte, publish.Count(float64(b.memory)/megabyte))
	run := func(only string) publish.Run {
		command := fmt.Sprintf("go run ./benchmarks/big -publish -gb %g -only %s", float64(b.data)/gigabyte, only)
		if only == "single" && b.rounds != usualRounds {
			command += fmt.Sprint(" -rounds ", b.rounds)
		}
		return publish.Run{Command: command, Machine: machine}
	}
	if b.hasRun("kvrocks") {
		rates, disk := b.singleTables(size)
		err = errors.Join(run("single").Write(ratesBlock, rates.Markdown()), run("single").Write(diskBlock, disk.Markdown()))
	}
	if b.hasRun("cluster") {
		events := harness.Table{Text: 2}
		events.Add("each node with "+size, "result", "seconds", "commands/s", "refused")
		for _, s := range b.steps {
			row := []string{s.name, s.result, harness.Decimals(s.seconds, 1), "", ""}
			if s.commands > 0 {
				row[3], row[4] = publish.Count(s.rate()), publish.Count(s.refused)
			}
			if s.part == "cluster" {
				events.Add(row...)
			}
		}
		err = errors.Join(err, run("cluster").Write(clusterBlock, events.Markdown()))
	}
	return err
}

// singleTables returns the tables of one node beside Kvrocks.
func (b *bench) singleTables(size string) (rates, disk harness.Table) {
	rates.Text, disk.Text = 1, 1
	unit := ", commands/s"
	if b.rounds > 1 {
		unit += " (min–max)"
	}
	rates.Add(size+unit, "Kvrocks", "Kvrocks, blob files", "kvstore, one node")
	disk.Add(size, "Kvrocks", "Kvrocks, blob files", "kvstore, one node")
	for _, row := range []struct{ name, rate, disk string }{
		{"load", "`SET` of new keys", "bytes written for each byte loaded"},
		{"overwrite", "`SET` of existing keys", "bytes written for each byte overwritten"},
		{"one overwriting client", "the same, one client", ""},
		{"steady overwrite", "`SET` of all keys, three times", "the same, all keys three times"},
		{"size", "", "disk over live data after that"},
		{"cold GET", "`GET` of random keys", "KB from the disk for each `GET`"},
	} {
		rateCells, diskCells := []string{row.rate}, []string{row.disk}
		for _, part := range []string{"kvrocks", "blobs", "kvstore"} {
			all, costs := b.figures(part, row.name)
			rateCells, diskCells = append(rateCells, withRange(all)), append(diskCells, harness.Decimals(harness.Median(costs), 1))
		}
		if row.rate != "" {
			rates.Add(rateCells...)
		}
		if row.disk != "" {
			disk.Add(diskCells...)
		}
	}
	return rates, disk
}
