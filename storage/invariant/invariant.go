// Package invariant has what exists only in the build of the simulator and the tests, which has the tag
// invariants: checks of invariants, and switches that break a rule.
//
// Enabled is a constant. In a release the compiler removes all code that depends on it:
//
//	if invariant.Enabled && holders == 0 {
//		panic("a grant is released twice")
//	}
//
// Every layer may import this package. A test shows with package invarianttest that a check can fire.
package invariant

// Check panics with a text unless a rule holds. A release still evaluates a condition that has calls with effects.
func Check(holds bool, text string) {
	if Enabled && !holds {
		panic(text)
	}
}
