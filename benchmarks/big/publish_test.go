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
	publishtest.Enter(t, "../..", ratesBlock, diskBlock)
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
	}
	expect(ratesBlock, "| 2 GB in 200 MB of memory, commands/s (min–max) | Kvrocks | Kvrocks, blob files | kvstore, one node |", "of new keys | 1,001 (996–1,011) | 1,002 (997–1,012) | 1,000 (995–1,010) |",
		"of existing keys | 2,001 (", "of random keys | 3,001 (", "one client | 4,001 (", "-gb 2 -only single -rounds 3` on a machine")
	expect(diskBlock, "overwritten | 11.0 (11.0–11.0) | 12.0 (12.0–12.0) | 10.0 (", "`GET` | 21.0 (")
}
