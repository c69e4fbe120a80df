//go:build !replay

package sim

// exact says that runs depend on their seed only. That needs the overlay of ./replay.
const exact = false

func replay(uint64) (stop func()) { return func() {} }
