package sim

import (
	"flag"
	"math/bits"
	"regexp"
	"slices"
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

// isOnLogs reports whether a test repeats another one with replicated logs.
func isOnLogs(t *testing.T) bool { return strings.Contains(t.Name(), "OnLogs/") }

// onRegisters runs a test with clusters that have no replicated logs, as during an upgrade.
func onRegisters(t *testing.T, test func(*testing.T)) { t.Run("registers", test) }

func isOnRegisters(t *testing.T) bool {
	return slices.Contains(strings.Split(t.Name(), "/"), "registers")
}

// onLogsAndRegisters runs a test in both ways.
func onLogsAndRegisters(t *testing.T, test func(*testing.T)) {
	t.Run("logs", test)
	onRegisters(t, test)
}

// varyLog lets the seed of a run of random commands choose the registers, or tiny pieces.
func varyLog(t *testing.T, c *Config) {
	isRandom := randomFamilies.MatchString(t.Name()) && !strings.HasPrefix(t.Name(), "TestLogUnderFaults")
	if vary.SmallEffects.Or(0)+vary.Entries.Or(0) > 0 { // short runs lend out their locks then
		c.LogPiece = 16
	}
	switch {
	case isOnLogs(t):
		c.StrictOnly = true
	case c.Without != 0, isOnRegisters(t):
		c.Registers = true
	case isRandom && vary.ChoosesRegisters(c.Seed):
		c.Registers = true
		t.Log("with registers")
	}
}
