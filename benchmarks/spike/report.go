//go:build linux

package main

import (
	"fmt"
	"io"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/publish"
)

var titles = map[string]string{"redis": "Redis", "profile": "kvstore, profile `redis`", "dynamo": "kvstore, profile `dynamo`", "tls": "kvstore, profile `redis`, TLS"}

// report prints the table, and with -publish writes it into the page.
func (b *bench) report(out io.Writer, machine string, results map[string][]result) error {
	table := harness.Table{Text: 1}
	headings := []string{"served share of the capacity (min–max)", "cores a server", "capacity, requests/s"}
	for _, p := range phases {
		if p.heading != "" {
			headings = append(headings, fmt.Sprintf("%s: %v offered", p.heading, p.load))
		}
	}
	table.Add(headings...)
	for _, system := range b.systems {
		table.Add(append([]string{titles[system], fmt.Sprintf("%.3g", b.quotaOf(system))}, cells(results[system])...)...)
	}
	fmt.Fprintf(out, "\nrequests of the kind %s, %d nodes\n\n", b.kind, b.nodes)
	if err := table.Write(out); err != nil || !b.publish {
		return err
	}
	command := fmt.Sprint("go run ./benchmarks/spike -publish -rounds ", b.rounds)
	return publish.Run{Command: command, Machine: machine}.Write(block, table.Markdown())
}

// cells sums up the rounds of one system.
func cells(rounds []result) []string {
	capacities, shares := []float64(nil), make([][]float64, len(rounds[0].shares))
	for _, r := range rounds {
		capacities = append(capacities, r.capacity)
		for i, share := range r.shares {
			shares[i] = append(shares[i], share)
		}
	}
	row := []string{harness.WithRange(capacities, publish.Count)}
	for _, ofPhase := range shares {
		row = append(row, harness.WithRange(ofPhase, harness.Digits(2)))
	}
	return row
}
