package coordinator

// Strict reports whether the call runs at the leader of a strict key.
func (c *Call) Strict() bool { return c.strict }

// Settle makes a strict call write its key even if it has no effect, and even if the key is absent.
// Once that is acknowledged, no earlier write can take effect any more. Other calls ignore it.
func (c *Call) Settle() { c.settles = true }

// Fence returns a number that grows with each write of a strict key, also across its deletion. It is
// 0 if nothing is stored.
func (c *Call) Fence() uint64 { return uint64(newestDot(c.Object).Time) }

// IsMajority reports whether the level asks for more than half of n replicas, in all data centres.
// Only requests at such a level are linearizable.
func (l Level) IsMajority(n int) bool {
	return l != LocalOne && l != LocalQuorum && 2*l.Count(n, 0) > n
}
