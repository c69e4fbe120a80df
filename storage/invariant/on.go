//go:build invariants

package invariant

// Enabled says that invariants are checked, and that rules can be switched off.
const Enabled = true
