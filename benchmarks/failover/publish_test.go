//go:build linux

package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"kvstore/benchmarks/publish/publishtest"
)

func TestPublish(t *testing.T) {
	publishtest.Enter(t, "../..", killBlock, faultsBlock)
	rounds := []outcome{
		{"kill", "redis", result{writeGap: 20 * time.Second, errors: 9000, slow: 2, acknowledged: 50000}},
		{"kill", "redis", result{writeGap: time.Second, errors: 4321, acknowledged: 10000, lost: 1}},
		{"pause", "kvstore", result{errors: 7}},
		{"pause", "profile", result{errors: 6}},
		{"kill", "kvstore", result{errors: 8}},
		{"kill", "redis", result{writeGap: 12340 * time.Millisecond, errors: 1000, slow: 3, acknowledged: 20000}},
	}
	old := publishtest.Text(t, faultsBlock)
	b := &bench{faults: []string{"kill"}, systems: []string{"redis"}, rounds: 3, publish: true}
	if err := b.writePages("a machine\n", rounds); err != nil {
		t.Fatal(err)
	}
	const want = "| Redis Cluster | 12.34 (1.00–20.00) | 4,321 (1,000–9,000) | 2 (0–3) | 80,000 | 1 |\n\n" +
		"<sub>`go run ./benchmarks/failover -publish -rounds 3 -faults kill` on a machine</sub>"
	if got := publishtest.Text(t, killBlock); !strings.HasSuffix(got, want) || publishtest.Text(t, faultsBlock) != old {
		t.Errorf("the README has\n%s\nand the other faults are\n%s", got, publishtest.Text(t, faultsBlock))
	}
	b.faults = append(b.faults, "pause")
	if err := b.writePages("a machine\n", rounds); err != nil {
		t.Fatal(err)
	}
	if got := publishtest.Text(t, faultsBlock); !strings.Contains(got, "`dynamo` | 0.00 (0.00–0.00) | 7 (7–7) |") || strings.Contains(got, "Redis Cluster") {
		t.Errorf("the other faults are\n%s", got)
	}
}

func TestPublishNeedsWholeBlocks(t *testing.T) {
	t.Chdir("../..")
	for args, allowed := range map[string]bool{
		"": true, "-faults kill": true, "-rounds 5": true,
		"-faults pause": false, "-systems kvstore": false, "-rounds 2": false, "-ill": false,
	} {
		if _, err := parse(strings.Fields("-publish "+args), io.Discard); (err == nil) != allowed {
			t.Errorf("%q: %v", args, err)
		}
	}
}
