//go:build !invariants && !vary

package vary

// Or returns the real value.
func (Threshold) Or(value int) int { return value }

// IsSkipped is false in a release.
func (FastPath) IsSkipped() bool { return false }

// Set does nothing in a release.
func Set(uint64) {}
