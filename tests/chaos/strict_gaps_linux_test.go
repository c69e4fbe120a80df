package chaos

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/linear"
	"kvstore/tests/need"
)

// gapKeys is so many keys that a lost node leads one of them in more than 99 of 100 rounds.
const gapKeys = 12

// TestChaosGaps reports how long strict keys are unavailable when one of three nodes is killed or
// falls silent. It fails only if they do not recover, or if a reply is wrong.
func TestChaosGaps(t *testing.T) {
	need.Root(t)
	begun, takes := time.Now(), *duration/16
	tr := newTrial(t, nil, takes)
	tr.startCluster(3, "cluster.partitions=256", "cluster.prefer_primary=false") // each node leads some keys
	losses, gaps := []kind{kill, isolate}, make(map[kind][]time.Duration)
	for round := 0; timeForRound(begun, round, takes); round++ {
		for i, k := range losses {
			f := fault{kind: k, node: (2*round + i) % 3}
			gaps[k] = append(gaps[k], tr.gapAfter(f, fmt.Sprintf("%v:%d:", k, round)).Round(time.Millisecond))
		}
	}
	for _, k := range losses {
		t.Logf("%v: the longest gap of %d strict counters is %v in the median of the rounds %v", k, gapKeys, median(gaps[k]), gaps[k])
	}
	if err := linear.Check(tr.strict.ops, linear.Bounds{Settle: settledAfter}); err != nil {
		t.Error(err)
	}
}

// gapAfter strikes a node while clients of the other nodes increment a key each. It returns the
// longest time between two acknowledgements of a client, and leaves the cluster whole.
func (tr *trial) gapAfter(f fault, prefix string) (gap time.Duration) {
	must := func(err error) {
		if err != nil {
			tr.t.Fatalf("%v: %v", f, err)
		}
	}
	ctx, cancel := context.WithTimeout(tr.t.Context(), healWithin)
	defer cancel()
	working, stop := context.WithCancel(ctx)
	defer stop()
	others := slices.Delete(tr.endpoints(), f.node, f.node+1)
	var wg sync.WaitGroup
	var clients [gapKeys]*client
	var counts [gapKeys]atomic.Int64
	for i := range clients {
		clients[i] = newClient(i, tr.seed, func() []endpoint { return others }, tr.w.start)
		step := func(c *client) {
			before := c.success
			if tr.strict.do(c, "incr", fmt.Sprint(prefix, i)); c.success > before && counts[i].Add(1) == 1 {
				c.gap = 0 // it begins with the first acknowledgement
			}
		}
		wg.Go(func() { clients[i].run(working, step) })
	}
	awaitProgress := func() {
		for i := range counts {
			for want := counts[i].Load() + 3; counts[i].Load() < want; time.Sleep(lab.Pause) {
				must(ctx.Err())
			}
		}
	}
	awaitProgress()
	must(tr.w.begin(f))
	awaitProgress()
	stop()
	wg.Wait()
	must(tr.w.end(f))
	must(tr.w.heal(ctx))
	for _, c := range clients {
		gap = max(gap, c.gap)
	}
	return gap
}
