//go:build linux

package main

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/benchmarks/harness/harnesstest"
	"kvstore/benchmarks/publish/publishtest"
)

func TestMistakesGetAClearError(t *testing.T) {
	t.Setenv("PATH", "")
	for args, want := range map[string]string{
		"-delays 10":               `-delays = "10"`,
		"-delays -1ms":             `-delays = "-1ms"`,
		"-peers redis,consul":      "allowed are " + usualPeers,
		"-failover -peers redis":   "allowed are etcd",
		"-against old -delays 0":   "-against does not go with",
		"-match SET":               "-match needs -against",
		"-seconds 0":               "must be positive",
		"-rounds 0":                "must be positive",
		"-publish -peers redis":    "-publish does not go with",
		"-publish -rounds 1":       "-publish needs -rounds",
		"-delays 0 -peers kvrocks": "kvrocks is not in the path: `tests/conda kvrocks",
		"set":                      `unexpected argument "set"`,
	} {
		if err := run(t.Context(), strings.Fields(args), io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want one with %q", args, err, want)
		}
	}
}

func TestEachPacketOfAPeerEndsWithWait(t *testing.T) {
	for _, l := range loads {
		s := harnesstest.Serve(t, nil)
		l.clients = 1
		r, err := (&cluster{address: s.Address, waits: true}).run(t.Context(), l, 50*time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		waits := slices.DeleteFunc(s.Commands(), func(command string) bool { return !strings.HasPrefix(command, "WAIT 1") })
		if len(waits) == 0 || r.operations != len(waits)*l.operations {
			t.Errorf("%s: %d operations and %d WAITs", l.name, r.operations, len(waits))
		}
	}
}

func TestRatiosUseTheBestPeerOfEachRow(t *testing.T) {
	publishtest.Enter(t, "../..", block)
	runs := func(rates ...int) (all []result) {
		for _, rate := range rates {
			all = append(all, result{operations: rate, took: time.Second, cpu: time.Second})
		}
		return all
	}
	rows := []row{
		{load: "a", runs: map[string][]result{"redis": runs(10, 10, 90), "etcd": runs(20, 40, 20), durableName: runs(40, 40, 60), everySecondName: runs(80, 80, 80)}},
		{load: "b", runs: map[string][]result{"redis": runs(10), durableName: runs(5)}},
	}
	rows[1].runs["redis"][0].refused = map[string]int{"BUSY": 7}
	if err := (&bench{peers: peers, publish: true}).report(io.Discard, "", rows); err != nil {
		t.Fatal(err)
	}
	got := publishtest.Text(t, block)
	for _, want := range []string{
		"| a | 10 (10–90) |  | 20 (20–40) | 40 (40–60) | 2.00 (1.00–3.00) | 80 (80–80) | 0.50 (0.50–0.75) |",
		"| b | 10 (10–10) |  |  | 5 (5–5) | 0.50 (0.50–0.50) |  |  |",
		"| b | 100000.0 |  |  | 200000.0 |  |",
		"b; redis: 7 (BUSY)",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the block lacks %q:\n%s", want, got)
		}
	}
}

func TestComparisonDividesByTheOtherBuild(t *testing.T) {
	runs := map[string][]result{
		otherName:   {{operations: 100, took: time.Second, cpu: 4 * time.Millisecond}},
		durableName: {{operations: 300, took: time.Second, cpu: 3 * time.Millisecond}},
	}
	const want = "| a | 40.0 | 10.0 | 0.25 (0.25–0.25) | 0.25 | 100 | 300 | 3.00 (3.00–3.00) |"
	if got := comparisonTable([]row{{load: "a", runs: runs}}).Markdown(); !strings.Contains(got, want) {
		t.Errorf("the table lacks %q:\n%s", want, got)
	}
}
