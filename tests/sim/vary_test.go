package sim

import (
	"flag"
	"math/bits"
	"regexp"
	"testing"

	"kvstore/storage/vary"
)

var variesAll = flag.Bool("vary", false, "vary the thresholds in every run of random commands, instead of half")

// randomFamilies matches the tests that draw their commands and faults. Scenes count round trips, or steer single
// messages, and so need the real thresholds.
var randomFamilies = regexp.MustCompile(`^Test(Sim|Bank|Order|Strict|Failover|Elements|Streams|Evictions|Resets|Documents|Centres|PipelineRaces|Replay)(/|$)`)

// varyThresholds lets the seed of a run choose the thresholds, and returns the function that ends that.
func varyThresholds(t *testing.T, seed uint64) (end func()) {
	isChosen := *variesAll || bits.OnesCount64(seed)%2 == 1 // other properties of a run go by remainders
	if !isChosen || !randomFamilies.MatchString(t.Name()) {
		return func() {}
	}
	t.Log(vary.Describe(seed))
	vary.Set(seed)
	return func() { vary.Set(0) }
}
