//go:build invariants

package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"kvstore/storage"
	"kvstore/tests/linear"
	"kvstore/tests/need"
)

var switchSeeds = flag.Int("switches", 15, "how many seeds TestSwitchOutlastsAFaultAtEachStep runs")

// withSwitch lets a cluster without faults begin with registers, and switch to logs while its clients work.
func withSwitch(c Config) Config {
	r := rand.New(rand.NewPCG(c.Seed, 51))
	c.Plan.Length, c.Skew, c.Switch.At = 1500*time.Millisecond, 0, 300*time.Millisecond
	c.Machines, c.Partitions = 3+2*r.IntN(2), 1<<r.IntN(4)
	c.GossipStretch = 1          // each member has to know where to fetch a ring
	c.StrictOnly = c.Seed%2 == 0 // else the profile is dynamo
	return c
}

// switchCheckers run the checkers of TestStrict, TestOrder and TestBank under steady load.
var switchCheckers = []struct {
	name   string
	config func(seed uint64) Config
	run    func(*testing.T, Config) *strictRun
}{
	{"strict", strictConfig, func(t *testing.T, c Config) *strictRun {
		return simulateStrict(t, c, func(s *strictRun) []*linear.Op {
			for at := 300 * time.Millisecond; at < s.c.Plan.Length; at += 10 * time.Millisecond {
				s.allow(at, 5)
			}
			return s.run()
		})
	}},
	{"order", orderConfig, func(t *testing.T, c Config) *strictRun { return runOrder(t, c, (*orderRun).draw).strictRun }},
	{"bank", bankConfig, func(t *testing.T, c Config) *strictRun { return runBank(t, c).strictRun }},
}

func TestSwitchFailsNoRequest(t *testing.T) {
	need.Long(t)
	for _, checker := range switchCheckers {
		t.Run(checker.name, func(t *testing.T) {
			eachLogSeed(t, checker.config, func(t *testing.T, c Config) *strictRun {
				s := checker.run(t, withSwitch(c))
				if !s.switching.isAllowed.Load() { // otherwise the run has waited for the logs
					s.fail("ring", "the run has ended before the switch")
				}
				return s
			})
		})
	}
}

// A fault strikes soon after a step of the first attempt has begun. In a quarter of the seeds, all machines that may lose their
// power then do.
func TestSwitchOutlastsAFaultAtEachStep(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	faults := []Fault{Kill, Kill, Power, KillMidWrite, Restart, Pause, Isolate, Cut}
	for i := range uint64(*switchSeeds) {
		seed := *fromSeed + i
		checker, r := switchCheckers[seed%uint64(len(switchCheckers))], rand.New(rand.NewPCG(seed, 52))
		t.Run(fmt.Sprint(seed, " ", checker.name), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-switches=1 -seed=", seed))
			c := withSwitch(onLog(checker.config(seed)))
			c.Plan.Length, c.MaxDown, c.Switch.Step = 2*time.Second, c.Machines, SwitchStep(seed/3%uint64(switchSteps))
			if r.IntN(2) == 0 {
				c.Storage.Fsync = storage.SyncAlways
			}
			var plan Plan
			after := time.Duration(r.Int64N(int64(time.Millisecond) << r.IntN(6)))
			plan.add(&c, r, after, time.Duration(1+r.IntN(400))*time.Millisecond).Fault = faults[r.IntN(len(faults))]
			if r.IntN(4) == 0 {
				for machine := range c.Machines {
					plan.Strikes = append(plan.Strikes, Strike{At: after, Machine: machine, Fault: Power, Length: 100 * time.Millisecond})
				}
			}
			c.Switch.Strikes = plan.Strikes
			checker.run(t, c).report(t)
		})
	}
}
