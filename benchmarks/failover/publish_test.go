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
	kill := outcome{"kill", "redis", result{writeGap: 12340 * time.Millisecond, errors: 4321, slow: 2, acknowledged: 50000, lost: 1}}
	old := publishtest.Text(t, faultsBlock)
	if err := writePages("a machine\n", []outcome{kill}); err != nil {
		t.Fatal(err)
	}
	const want = "| Redis Cluster | 12.34 s | 4,321 | 2 | 50,000 | 1 |\n\n<sub>`go run ./benchmarks/failover -publish -faults kill` on a machine</sub>"
	if got := publishtest.Text(t, killBlock); !strings.HasSuffix(got, want) || publishtest.Text(t, faultsBlock) != old {
		t.Errorf("the README has\n%s\nand the other faults are\n%s", got, publishtest.Text(t, faultsBlock))
	}
	if err := writePages("a machine\n", []outcome{kill, {"pause", "kvstore", result{errors: 7}}}); err != nil {
		t.Fatal(err)
	}
	if got := publishtest.Text(t, faultsBlock); !strings.Contains(got, "| SIGSTOP | kvstore, profile `dynamo` | 0.00 s | 7 |") || strings.Contains(got, "4,321") {
		t.Errorf("the other faults are\n%s", got)
	}
}

func TestPublishNeedsWholeBlocks(t *testing.T) {
	t.Chdir("../..")
	for args, allowed := range map[string]bool{"": true, "-faults kill": true, "-faults pause": false, "-systems kvstore": false} {
		if _, err := parse(strings.Fields("-publish "+args), io.Discard); (err == nil) != allowed {
			t.Errorf("%q: %v", args, err)
		}
	}
}
