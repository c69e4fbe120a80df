//go:build invariants || vary

package vary

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
)

// process has the choices of this process.
var process = fromEnvironment()

// off is the fast path that EnvOff names, or -1.
var off = slices.Index(fastPaths[:], os.Getenv(EnvOff))

func fromEnvironment() *atomic.Uint64 {
	seed, _ := strconv.ParseUint(os.Getenv(Env), 10, 64) // without a number nothing varies
	c := new(atomic.Uint64)
	c.Store(uint64(choicesOf(seed)))
	return c
}

// Or returns the tiny value if the seed has chosen it, else the real one.
func (t Threshold) Or(value int) int {
	if choices(process.Load()).isTiny(t) {
		return thresholds[t].tiny
	}
	return value
}

// IsSkipped reports whether the caller has to take its general way this time.
func (p FastPath) IsSkipped() bool {
	return int(p) == off || choices(process.Load()).skips(p) && rand.N(2) == 0
}

// Set changes the seed of the process. No request may be under way.
func Set(seed uint64) { process.Store(uint64(choicesOf(seed))) }
