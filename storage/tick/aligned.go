//go:build !invariants

package tick

const isAligned = true
