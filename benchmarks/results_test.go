//go:build linux

package main

import (
	"encoding/xml"
	"os"
	"slices"
	"testing"

	"kvstore/benchmarks/publish"
	"kvstore/benchmarks/publish/publishtest"
)

func fourTargets() []*comparison {
	return []*comparison{{workload: workload{"A<B", 16}, targets: []string{"redis", "kvrocks", "one", "three"},
		runs: [][]measurement{runs(100_000, 120_000), runs(25_000, 30_000), runs(200_000, 240_000), runs(50_000, 60_000)}}}
}

func TestEachPartWritesItsBlocks(t *testing.T) {
	const rates = "| thousand operations/s (min–max) | redis | kvrocks | one | three |\n|---|---:|---:|---:|---:|\n" +
		"| A<B -P 16 | 110 (100–120) | 28 (25–30) | **220** (200–240) | 55 (50–60) |\n\n"
	const costs = "| CPU µs per operation (p99 ms) | redis | kvrocks | one | three |\n|---|---:|---:|---:|---:|\n" +
		"| A<B -P 16 | **8.0** (1.5) | **8.0** (1.5) | **8.0** (1.5) | **8.0** (1.5) |\n\n"
	for part, written := range map[string]map[publish.Block]string{
		"headline": {stringsBlock: rates + costs},
		"types":    {typesBlock: rates + costs},
		"three":    {clusterBlock: rates + costs},
		"copies":   {copiesBlock: rates + costs},
		"jobs":     {jobsBlock: rates},
	} {
		t.Run(part, func(t *testing.T) {
			publishtest.Enter(t, "..", allBlocks...)
			want := map[publish.Block]string{}
			for _, block := range allBlocks {
				want[block] = publishtest.Text(t, block)
			}
			for block, text := range written {
				want[block] = text + "<sub>`go run ./benchmarks -publish -only " + part + " -rounds 2` on a machine</sub>"
			}
			b := &bench{options: options{rounds: 2}}
			b.machine.WriteString("a machine\n")
			if err := b.writePages(part, fourTargets()); err != nil {
				t.Fatal(err)
			}
			for block, text := range want {
				if got := publishtest.Text(t, block); got != text {
					t.Errorf("%v: got\n%s\nwant\n%s", block, got, text)
				}
			}
			if _, err := os.Stat(chartFile); (err == nil) != (part == "types") {
				t.Errorf("the chart: %v", err)
			}
		})
	}
}

func TestChartDrawsTheRatios(t *testing.T) {
	type bar struct {
		X      int `xml:"x,attr"`
		Width  int `xml:"width,attr"`
		Height int `xml:"height,attr"`
	}
	var svg struct {
		Texts []string `xml:"text"`
		Bars  []bar    `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(chart(fourTargets())), &svg); err != nil {
		t.Fatal(err)
	}
	const redis, kvrocks = chartLeft + panelWidth/2, chartLeft + panelWidth*3/2
	for label, want := range map[string]bar{
		"2.00": {redis, doubling, barHeight}, "0.50": {redis - doubling, doubling, barHeight}, "8.00": {kvrocks, 3 * doubling, barHeight},
	} {
		if !slices.Contains(svg.Texts, label) || !slices.Contains(svg.Bars, want) {
			t.Errorf("no bar %v with the label %s in %+v", want, label, svg)
		}
	}
}

func TestParseCounters(t *testing.T) {
	got := parseCounters("Tcp: MaxConn CurrEstab\nTcp: -1 8\nUdp: OutDatagrams\nUdp: 70\n")
	if got["Tcp:CurrEstab"] != 8 || got["Udp:OutDatagrams"] != 70 {
		t.Errorf("got %v", got)
	}
}
