//go:build linux

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// runs returns runs with the given rates, which are equal otherwise.
func runs(rates ...float64) (all []measurement) {
	for i, rate := range rates {
		all = append(all, measurement{opsPerSecond: rate, p50: 1, p99: float64(i + 1), longest: 10, cpuPerOp: 8, allocsPerOp: -0.001, bytesPerOp: 70})
	}
	return all
}

func TestSummary(t *testing.T) {
	c := &comparison{part: "one node", workload: workload{"SET", 1}, operations: 1000, targets: []string{"redis", "kvstore"},
		runs: [][]measurement{runs(100_000, 200_000, 400_000), runs(90_000, 220_000, 100_000)}}
	// The ratios within the rounds are 0.9, 1.1 and 0.25. The ratio of the medians would be 0.5.
	const want = `
                   operations/s           latency ms        server/op               ratio to the first
workload  server   median        min-max   p50   p99   max  CPU µs  disk B  allocs  ops/s   p99   CPU
SET -P 1  redis    200.0k  100.0k-400.0k  1.00  2.00  10.0    8.00      70
          kvstore  100.0k   90.0k-220.0k  1.00  2.00  10.0    8.00      70    0.00   0.90  1.00  1.00
`
	var got strings.Builder
	if err := writeTable(&got, []*comparison{c}); err != nil {
		t.Fatal(err)
	}
	if got.String() != want[1:] {
		t.Errorf("got\n%s\nwant%s", got.String(), want)
	}
	file := filepath.Join(t.TempDir(), "runs.csv")
	if err := writeCSV(file, []*comparison{c}); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	const last = "\none node,SET -P 1,kvstore,3,1000,100000,1.000,3.000,10.000,8.000,-0.001,70.000\n"
	if !strings.HasSuffix(string(text), last) || strings.Count(string(text), "\n") != 7 {
		t.Errorf("got\n%s\nwant 7 lines and at the end%s", text, last)
	}
}
