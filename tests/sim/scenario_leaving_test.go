package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"kvstore/tests/need"
)

var leavingSeeds = flag.Uint64("leaving", 1, "how many seeds TestClientsThatHaveLeft runs")

// leavingSeed is the first short seed for which FromSeed chooses pausesAndLeaving.
const leavingSeed = 1000005

func TestClientsThatHaveLeft(t *testing.T) {
	need.Long(t)
	limitGC(t)
	for i := range *leavingSeeds {
		t.Run(fmt.Sprint(leavingSeed+i), func(t *testing.T) { report(t, simulate(t, leavingProfile().config(leavingSeed+i))) })
	}
}

func TestBlindSocketsUndoWrites(t *testing.T) {
	need.Long(t)
	limitGC(t)
	c := leavingProfile().config(leavingSeed)
	c.BlindSockets = true
	bad := simulate(t, c).Verify()
	if !slices.ContainsFunc(bad, func(v Violation) bool { return v.Invariant == "left" }) {
		t.Errorf("servers that cannot see a close have undone no write: %v", bad)
	}
}
