//go:build linux

package main

import (
	"strings"
	"testing"

	"kvstore/benchmarks/harness"
	"kvstore/benchmarks/harness/harnesstest"
	"kvstore/benchmarks/publish/publishtest"
)

func TestApplicationUsesPopularKeysThatExist(t *testing.T) {
	const keys, pipelines = 200, 250
	s, w := harnesstest.Serve(t, nil), applicationStage.workloads[0]
	if err := harness.LoadApplication(t.Context(), s.Address, keys); err != nil {
		t.Fatal(err)
	}
	loaded, exists := s.Commands(), map[string]bool{}
	for _, command := range loaded {
		exists[strings.Fields(command)[1]] = true
	}
	if _, err := redisBenchmark(t.Context(), target{address: s.Address, waits: true}, w, pipelines*w.pipeline, keys); err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{} // of commands and of keys
	for _, command := range s.Commands()[len(loaded):] {
		words := strings.Fields(command)
		counts[words[0]]++
		if counts[words[1]]++; strings.Contains(words[0], "GET") && !exists[words[1]] {
			t.Fatalf("%s reads a key that was not loaded", command)
		}
	}
	for name := range strings.FieldsSeq("GET SET HGETALL HSET EXPIRE INCR") {
		if counts[name] == 0 {
			t.Errorf("no %s", name)
		}
	}
	if counts["WAIT"] != pipelines {
		t.Errorf("%d of %d pipelines have WAIT", counts["WAIT"], pipelines)
	}
	if first, tenth := counts["page:0"], counts["page:9"]; first < 4*tenth || tenth == 0 {
		t.Errorf("the first page is used %d times, and the tenth %d times", first, tenth)
	}
}

func TestApplicationIsPublished(t *testing.T) {
	publishtest.Enter(t, "..", applicationBlock)
	runs := []measurement{{opsPerSecond: 30_000, p99: 5, cpuPerOp: 90}, {opsPerSecond: 10_000, p99: 9}, {opsPerSecond: 20_000, p99: 4}}
	if err := new(bench).writePages("application", []*comparison{{targets: []string{"a"}, runs: [][]measurement{runs}}}); err != nil {
		t.Fatal(err)
	}
	if got := publishtest.Text(t, applicationBlock); !strings.Contains(got, "| a | 20 (10–30) | 5.0 (4.0–9.0) | 30.0 |") {
		t.Errorf("the block is\n%s", got)
	}
}
