package sim

import (
	"flag"
	"math/bits"
	"regexp"
	"strings"
	"testing"

	"kvstore/storage/vary"
)

var variesAll = flag.Bool("vary", false, "vary the thresholds in every run of random commands, instead of half")

var overflowsAll = flag.Bool("overflows", false, "vary them so that each transaction on several keys needs an overflow record")

// randomFamilies matches the tests that draw their commands and faults. Scenes count round trips, or steer single
// messages, and so need the real thresholds.
var randomFamilies = regexp.MustCompile(`^Test(Sim|Bank|BlackoutLosesNothing|Order|Strict|LogUnderFaults|Failover|Elements|Streams|Evictions|Resets|Documents|Centres|PipelineRaces|Replay)(/|$)`)

// varyThresholds lets the seed of a run choose the thresholds, and returns the function that ends that.
func varyThresholds(t *testing.T, seed uint64) (end func()) {
	overflows := *overflowsAll || seed%3 == 2 && (strings.HasPrefix(t.Name(), "TestB") || strings.HasSuffix(t.Name(), "_bank")) // the bank, and its blackouts
	isChosen := *variesAll || overflows || bits.OnesCount64(seed)%2 == 1                                                        // other properties of a run go by remainders
	if !isChosen || !randomFamilies.MatchString(t.Name()) {
		return func() {}
	}
	for vary.Set(seed); overflows && vary.Entries.Or(0) == 0; vary.Set(seed) {
		seed += 1 << 32
	}
	t.Log(vary.Describe(seed))
	return func() { vary.Set(0) }
}

// strictCheckers matches the tests that check strict databases under random faults.
var strictCheckers = regexp.MustCompile(`^Test(Bank|BlackoutLosesNothing|Order|Strict)/`)

// isOnLogs reports whether a test repeats another one with replicated logs.
func isOnLogs(t *testing.T) bool { return strings.Contains(t.Name(), "OnLogs/") }

// varyLog lets the seed of a run choose the replicated log, if its cluster can have one.
func varyLog(t *testing.T, c *Config) {
	if isOnLogs(t) {
		c.ReplicatedLog, c.StrictOnly = true, true
	}
	if strictCheckers.MatchString(t.Name()) && c.fitsLog() && vary.ChoosesLog(c.Seed) {
		c.ReplicatedLog = true
		t.Log("with the replicated log")
	}
}

// fitsLog reports whether a cluster has a strict profile, and keeps all rules.
func (c *Config) fitsLog() bool { return c.StrictOnly && c.Without == 0 }
