package sim

import "math/rand/v2"

// furtherMachines makes a cluster of three replicas larger than the neighbours of a partition.
const furtherMachines = 5

// isLarge reports whether a seed enlarges its profile. Few do, because they take longer.
func isLarge(seed uint64) bool { return rand.New(rand.NewPCG(seed, 48)).IntN(4) == 0 }

// enlarged adds machines to a profile that has fallbacks, so that some members are no neighbours of a
// partition. Tombstones are then collected while such a member is down.
func (p profile) enlarged() profile {
	change := p.change
	p.change = func(c *Config, r *rand.Rand) {
		if change(c, r); c.Machines < c.N+2 || c.Scenario != nil {
			return
		}
		if c.Machines += furtherMachines; c.Members > 0 {
			c.Members += furtherMachines
		}
	}
	return p
}
