package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"kvstore/storage"
	"kvstore/tests/need"
)

var elementSeeds = flag.Uint64("elements", 1, "how many seeds TestElements runs, from -seed on")

// elementsConfig returns the run of a seed of TestElements. Most are dense. Every 50th is a short
// run of a profile of TestSim, and every 1000th a long one.
func elementsConfig(seed uint64) Config {
	if seed%50 != 0 {
		return denseConfig(FirstShort + seed)
	}
	for r := rand.New(rand.NewPCG(seed, 8)); ; {
		other := r.Uint64N(FirstShort)
		if seed%1000 != 0 {
			other += FirstShort
		}
		if c := FromSeed(other); c.Clients > 0 {
			return c
		}
	}
}

// denseConfig returns a run of a few seconds whose faults strike while commands run. Its clients
// only set the pace. A fifth of the runs has a Ruin, and a third round after it.
func denseConfig(seed uint64) Config {
	const rounds, busy = 3, 500 * time.Millisecond
	c := profile{"dense", func(*Config, *rand.Rand) {}}.config(seed)
	r := rand.New(rand.NewPCG(seed, 4))
	c.Keys = elements("pace", 1, Sloppily)
	c.Keys[0].Idle = true
	c.Machines, c.Partitions, c.GossipStretch = 3+r.IntN(6)/5, 2, 20
	c.Clients, c.Ops, c.ThinkTime = 1, 135, 12*time.Millisecond
	c.Period, c.Delay = 4*time.Second, time.Second
	c.Storage.MemtableSize, c.Storage.CacheSize = int64(16<<10+r.IntN(48<<10)), 64<<10
	c.Faults = []Fault{Split, OneWay, Isolate, Between, Cut, Slow, Pause, Kill, Kill, KillMidTurn, KillMidWrite, Restart, Full}
	c.Plan = Plan{PerRound: c.Ops / rounds, Rounds: []time.Duration{0, 2 * time.Second}}
	faulty := c.Plan.Rounds
	switch r.IntN(5) {
	case 0:
		c.Profile, c.Plan.Rounds = "dense, ruin", append(c.Plan.Rounds, 9*time.Second)
		faulty = c.Plan.Rounds[1:]
		c.Plan.add(&c, r, time.Second, 8*time.Second).Fault = Ruin
	case 1:
		c.Profile, c.Storage.Fsync = "dense, power", storage.SyncAlways
		c.Faults = append(c.Faults, Power, Power, PowerMidWrite, PowerMidWrite)
	case 2:
		c.Profile, c.MessageFaults = "dense, messages", MessageFaults{Drop: 0.02, Duplicate: 0.03, Reorder: 0.1, Late: 0.02}
	}
	for _, at := range faulty {
		for range 1 + r.IntN(2) {
			c.Plan.add(&c, r, at+time.Duration(r.Int64N(int64(busy))), time.Duration(r.Int64N(int64(4*time.Second)))>>r.IntN(4))
		}
		c.Plan.Length = at + 2*busy
	}
	c.Plan.number()
	return c
}

// Under the faults of a seed, acknowledged elements stay and removed ones do not return. In the end
// each replica must show that by itself, and all must have equal heads that agree with the elements.
func TestElements(t *testing.T) {
	need.MoreSeeds(t)
	limitGC(t)
	for i := range *elementSeeds {
		seed := *fromSeed + i**stride
		c := elementsConfig(seed)
		t.Run(fmt.Sprint(seed, " ", c.Profile), func(t *testing.T) {
			report(t, simulateBy(t, c, func(c Config) *Result {
				s := &scene{newWorld(c), t}
				s.runElements()
				s.close()
				return s.result(nil)
			}))
		})
	}
}

func (s *scene) runElements() {
	l := newElementLoad(s.World)
	if l.tick(); !s.awaitFormed() || !s.runPlan() || !s.endFaults() || !s.converge() {
		return
	}
	s.checkHeads()
	for _, c := range l.counters {
		s.checkCounter(c)
	}
	for _, k := range l.keys {
		for _, m := range s.replicasOf(k.name) {
			l.compare(k, k, strings.Fields(s.say(m, ones, k.name, k.read)))
		}
	}
}
