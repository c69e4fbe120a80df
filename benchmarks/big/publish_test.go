//go:build linux

package main

import (
	"io"
	"strings"
	"testing"

	"kvstore/benchmarks/publish"
	"kvstore/benchmarks/publish/publishtest"
)

func TestPublish(t *testing.T) {
	publishtest.Enter(t, "../..", ratesBlock, diskBlock, clusterBlock)
	b := &bench{data: 2 * gigabyte, memory: 200 * megabyte, rounds: usualRounds, out: io.Discard}
	expect := func(block publish.Block, parts ...string) {
		t.Helper()
		if err := b.writePages("a machine\n"); err != nil {
			t.Fatal(err)
		}
		for _, part := range parts {
			if got := publishtest.Text(t, block); !strings.Contains(got, part) {
				t.Errorf("%q is not in\n%s", part, got)
			}
		}
	}
	for i, part := range []string{"kvstore", "kvrocks", "blobs"} {
		b.part = part
		for j, name := range []string{"load", "overwrite", "cold GET", "one overwriting client"} {
			for _, more := range []int{0, 20, -10} {
				b.report(step{name: name, totals: totals{seconds: 2, commands: float64(2000*(j+1) + 2*i + more)}, disk: float64(10*j + i)})
			}
		}
		b.report(step{name: "steady overwrite", totals: totals{seconds: 1, commands: float64(500 + i)}, disk: float64(4 + i)})
		b.report(step{name: "size", disk: 1.2 + float64(i)})
	}
	expect(clusterBlock, publishtest.Text(t, clusterBlock)) // that part has not run
	expect(ratesBlock, "| 2 GB in 200 MB of memory, commands/s (min–max) | Kvrocks | Kvrocks, blob files | kvstore, one node |", "of new keys | 1,001 (996–1,011) | 1,002 (997–1,012) | 1,000 (995–1,010) |",
		"three times | 501 | 502 | 500 |", "of existing keys | 2,001 (", "of random keys | 3,001 (", "one client | 4,001 (", "-gb 2 -only single` on a machine")
	expect(diskBlock, "overwritten | 11.0 | 12.0 | 10.0 |", "`GET` | 21.0 | 22.0 | 20.0 |", "after that | 2.2 | 3.2 | 1.2 |")
	b.rounds = 1
	expect(ratesBlock, "commands/s | Kvrocks", "-gb 2 -only single -rounds 1` on a machine")

	b.part, b.steps = "cluster", nil
	b.report(step{name: "load", totals: totals{seconds: 4, commands: 8000, refused: 3}, result: "done"})
	expect(ratesBlock, "1,001")
	expect(clusterBlock, "| load | done | 4.0 | 2,000 | 3 |", "-gb 2 -only cluster` on a machine")
}
