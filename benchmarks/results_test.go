//go:build linux

package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func fourTargets() []*comparison {
	return []*comparison{{workload: workload{"A<B", 16}, targets: []string{"redis", "kvrocks", "one", "three"},
		runs: [][]measurement{runs(100_000, 120_000), runs(25_000, 30_000), runs(200_000, 240_000), runs(50_000, 60_000)}}}
}

func TestResultsReplaceTheMeasuredText(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte("before\n"+beginMark+"old\n"+endMark+"after\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writePage(page, resultTables(fourTargets())); err != nil {
		t.Fatal(err)
	}
	const want = "before\n" + beginMark + `
| thousand operations/s (min–max) | redis | kvrocks | one | three |
|---|---:|---:|---:|---:|
| A<B -P 16 | 110 (100–120) | 28 (25–30) | **220** (200–240) | 55 (50–60) |

| CPU µs per operation (p99 ms) | redis | kvrocks | one | three |
|---|---:|---:|---:|---:|
| A<B -P 16 | **8.0** (1.5) | **8.0** (1.5) | **8.0** (1.5) | **8.0** (1.5) |

` + endMark + "after\n"
	if got, err := os.ReadFile(page); err != nil || string(got) != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
}

func TestPagesHaveTheirMarks(t *testing.T) {
	for page, has := range map[string]bool{resultsPage: true, scalePage: true, "README.md": false} {
		if _, _, err := readPage(filepath.Join("..", page)); (err == nil) != has {
			t.Errorf("%s: %v", page, err)
		}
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
