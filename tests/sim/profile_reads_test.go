package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var readSeeds = flag.Uint64("reads", 1, "how many seeds TestSyncedReads runs")

// readsConfig returns a short run on a few hot keys. Its rounds begin when partitions are synced, and
// its faults strike in the middle of them: reads by Sync can go wrong only until all nodes have
// noticed a fault. Every eighth seed is calm.
func readsConfig(seed uint64) Config {
	const rounds, apart, busy = 3, 9 * time.Second, 150 * time.Millisecond
	c := profile{"synced reads", func(c *Config, r *rand.Rand) {
		quorum, mostlyReads := []op.Level{op.Quorum}, []string{"set", "get", "get"}
		c.Keys = []KeySpec{
			{Name: "q1", Commands: mostlyReads, R: quorum, W: quorum, Check: Linear},
			{Name: "q2", Commands: register3, R: quorum, W: quorum, Check: Linear},
			{Name: "q3", Commands: mostlyReads, R: majority, W: majority, Check: Linear},
			{Name: "f1", Commands: mostlyReads, R: quorum, W: quorum, Check: Fresh},
		}
		c.Machines, c.Partitions, c.Loops, c.MaxDown = 3+r.IntN(2), 4, 2*r.IntN(3), 1
		c.Clients, c.Ops, c.ThinkTime, c.Skew = 6, 900, 2*time.Millisecond, time.Duration(r.IntN(2))*time.Millisecond
		c.Busy, c.Period = time.Duration(r.IntN(3))*time.Millisecond, 40*time.Second
		if seed%8 != 0 {
			c.Faults = []Fault{Cut, Cut, Cut, Cut, Between, OneWay, Slow, Pause, Full, Full, Kill, KillMidTurn, Restart}
		}
	}}.config(seed)
	useDefaultProtocol(&c)
	r := rand.New(rand.NewPCG(seed, 4))
	c.GossipStretch, c.Plan = 20, Plan{PerRound: c.Ops / rounds}
	for i := range rounds {
		at := apart/2 + time.Duration(i)*apart
		c.Plan.Rounds, c.Plan.Length = append(c.Plan.Rounds, at), at+2*time.Second
		for range min(len(c.Faults), 1+r.IntN(3)) {
			c.Plan.add(&c, r, at+time.Duration(r.Int64N(int64(busy))), time.Duration(r.Int64N(int64(2*busy))))
		}
	}
	c.Plan.number()
	return c
}

// TestSyncedReads checks that reads by Sync are linearizable, and that calm runs use it.
func TestSyncedReads(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	var synced, fellBack uint64
	for i := range *readSeeds {
		c := readsConfig(*fromSeed + i**stride)
		t.Run(fmt.Sprint(c.Seed), func(t *testing.T) {
			r := simulate(t, c)
			report(t, r)
			s, f := r.Metrics["synced"], r.Metrics["fellback"]
			if len(c.Faults) == 0 && s <= f {
				t.Errorf("without faults %d reads were validated by Sync, and %d fell back", s, f)
			}
			synced, fellBack = synced+s, fellBack+f
		})
	}
	t.Logf("%d reads were validated by Sync, %d fell back", synced, fellBack)
}
