// Package vary lets small tests take the ways of large requests.
//
// Sizes and counts choose how a command runs, but never what it replies. In the build with the tag invariants, a seed
// gives each such Threshold a tiny or its real value, and has some FastPaths skipped half of the time. In a release
// the compiler leaves only the real constants. The tag vary gives the choices without the checks of invariants, whose
// cost would distort a measurement.
//
// A limit that users can notice has no place here, and neither has one on which nodes have to agree.
//
// All functions may be called concurrently.
package vary

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Env is the environment variable from which a process with invariants takes its seed.
const Env = "KVTEST_VARY"

// EnvOff is the environment variable that names a fast path which such a process never takes, to measure its gain.
const EnvOff = "KVTEST_OFF"

// choices has a bit for each threshold that is tiny, and behind them one for each fast path that is skipped.
type choices uint64

func (c choices) isTiny(t Threshold) bool { return c>>t&1 != 0 }
func (c choices) skips(p FastPath) bool   { return c>>len(thresholds)>>p&1 != 0 }

// choicesOf chooses a quarter of all, because one tiny threshold can hide another. The seed 0 chooses nothing.
func choicesOf(seed uint64) choices {
	if seed == 0 {
		return 0
	}
	random := rand.NewPCG(seed, seed)
	half := random.Uint64()
	return choices(half & random.Uint64())
}

// ChoosesRegisters reports whether a seed leaves a cluster without replicated logs, as during an upgrade. A quarter of the
// seeds do. All nodes have to agree on that, so no process asks here: the test that creates the cluster does.
func ChoosesRegisters(seed uint64) bool { return seed != 0 && rand.NewPCG(seed, ^seed).Uint64()%4 == 1 }

// Describe names the choices of a seed.
func Describe(seed uint64) string {
	words, c := []string{fmt.Sprintf("%s=%d:", Env, seed)}, choicesOf(seed)
	for t, row := range thresholds {
		if c.isTiny(Threshold(t)) {
			words = append(words, fmt.Sprintf("%s=%d", row.name, row.tiny))
		}
	}
	for p, name := range fastPaths {
		if c.skips(FastPath(p)) {
			words = append(words, name+"=sometimes")
		}
	}
	return strings.Join(words, " ")
}
