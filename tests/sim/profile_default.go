package sim

import (
	"slices"

	"kvstore/cluster/op"
)

// useDefaultProtocol moves the strict keys to the protocol of the default mode, and keeps their
// checks. Those checks hold only while no fallback counts. So a run in which fallbacks can act uses
// strict mode at local_quorum, which in one data centre is that protocol without fallbacks.
func useDefaultProtocol(c *Config) {
	fallbacks := c.Machines > c.N && len(c.Faults)+len(c.Once) > 0
	c.Keys = slices.Clone(c.Keys)
	for i := range c.Keys {
		switch k := &c.Keys[i]; {
		case k.Mode == Mixed && c.Centres == 0:
			k.R, k.W = localQuorum, localQuorum
		case k.Mode != Strictly || k.Check == Atomic && len(c.Faults) > 0:
		case !fallbacks:
			k.Mode = Sloppily
		case c.Centres == 0 && slices.Contains(k.R, op.Quorum) && slices.Contains(k.W, op.Quorum):
			k.R, k.W = localQuorum, localQuorum
		}
	}
}
