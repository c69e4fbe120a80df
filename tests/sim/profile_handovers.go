package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
)

// rivals lists commands that would undo each other if two nodes ran them on one key at the same time.
var rivals = [][]string{
	{"incr K", "incr K", "set K 0", "get K"},
	{"incr K", "incr K", "getset K 0", "set K 0 get"},
	{"append K V", "getset K V", "set K V", "get K"},
}

// handoverProfiles returns the profiles in which the soft primary of a few keys changes often, while
// clients keep both the old and the new one busy.
func handoverProfiles() []profile {
	return []profile{
		{"handovers and planned changes", func(c *Config, r *rand.Rand) {
			handingOver(c, r)
			c.Machines, c.Members, c.Transacting = 5, 3+r.IntN(2), r.IntN(4) == 0
			c.Once = slices.Repeat([]Fault{ChangeWeight, ChangeWeight, Join, Decommission}, 3)
			c.RingSync, c.Stall = 100*time.Millisecond, time.Duration(r.IntN(2))*60*time.Millisecond
		}},
		{"handovers and restarts", func(c *Config, r *rand.Rand) {
			handingOver(c, r)
			c.Machines, c.Single, c.Patient = 3+2*r.IntN(2), true, true
			c.Once = slices.Repeat([]Fault{Restart}, 8)
			c.OnChange, c.Busy = 2*c.OnChange, 200*time.Microsecond
		}},
	}
}

// handingOver makes clients send rivals through all machines, and only around changes.
func handingOver(c *Config, r *rand.Rand) {
	pipelined(c, r)
	c.Present, c.Mode, c.Partitions, c.Roam = true, op.Sloppy, 1+r.IntN(2), true
	c.Pipeliners, c.Longest, c.Ops, c.OnChange = maxClients, 1+r.IntN(2), 100, 200
	c.ThinkTime = time.Duration(500+r.IntN(1500)) * time.Microsecond
	shareOnly(c, rivals[r.IntN(len(rivals))])
}

// shareOnly makes clients send some commands on two linearizable keys, and nothing else.
func shareOnly(c *Config, patterns []string) {
	c.Sharing, c.Shared = 100, []SharedKey{
		{Name: "a", Patterns: patterns, Promise: Linearizable},
		{Name: "b", Patterns: patterns, Promise: Linearizable},
	}
}
