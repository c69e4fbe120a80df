package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Growth is the part of Config for cluster.profile = "redis".
type Growth struct {
	Redis      bool // the nodes have the partitions, the primary and the pipelines of the profile
	StrictOnly bool // the setting of that name
	// Shards gives the nodes the profile redis-cluster. They serve each key that they get, as they do after ASKING.
	Shards bool
	// ClusterScope gives the frontends the scope cluster, and lets them wait after a stall as the daemon does.
	ClusterScope bool
	Joins        []time.Duration // when further machines join
}

// grownSize is the number of machines to which a run with Config.Redis grows.
const grownSize = 5

// drawRedis decides whether a seed uses cluster.profile = "redis", and whether its cluster grows. An eighth of the
// seeds use it, or all. Half of these grow.
func drawRedis(seed uint64, always bool) (uses, grows bool) {
	draw := rand.New(rand.NewPCG(seed, 14)).IntN(32)
	if always {
		return true, draw%2 == 0
	}
	return draw < 4, draw < 2
}

// mayUseRedis gives the run the profile redis as drawRedis says, if its shape allows that. A cluster that grows begins
// with at most three machines. The others join one after the other, each at a moment of a fault or a round.
func (c *Config) mayUseRedis(always bool) {
	uses, grows := drawRedis(c.Seed, always)
	hasOwnShape := c.Centres > 0 || c.Scenario != nil || c.N != ring.DefaultN
	mustGrow := c.Members > 0 || c.Machines > c.N
	if isTooLong := mustGrow && !grows && !always; !uses || hasOwnShape || isTooLong {
		return
	}
	c.Redis, c.Partitions, c.Preferred, c.Earlier, c.Doublings = true, 1, nil, nil, nil
	c.StrictOnly = c.Mode != op.Sloppy && !slices.ContainsFunc(c.Keys, KeySpec.mayBeSloppy)
	if !grows && !mustGrow {
		return
	}
	c.Machines, c.Members = max(c.Machines, grownSize), min(c.Machines, c.N)
	requireMajority(c)
	for i := range c.Keys { // useDefaultProtocol has not known that the run would have fallbacks
		k := &c.Keys[i]
		isChecked := k.Check == Linear || k.Check == Fresh
		if isChecked && k.Mode == Sloppily && len(c.Faults)+len(c.Once) > 0 {
			k.Mode = Strictly
		}
	}
	r := rand.New(rand.NewPCG(c.Seed, 15))
	for range grownSize - c.Members {
		c.Joins = append(c.Joins, c.drawMoment(r))
	}
}

// mayBeSloppy reports whether some writes of the key ask for less than strict mode at a majority.
func (k KeySpec) mayBeSloppy() bool {
	return k.Mode != Strictly || slices.ContainsFunc(k.W, func(l op.Level) bool { return !l.IsMajority(ring.DefaultN) })
}

// planGrowth schedules Config.Switch, Config.Doublings and Config.Joins.
func (w *World) planGrowth() {
	if w.c.Switch.At > 0 {
		w.loop.after(w.c.Switch.At, w.allowSwitch)
	}
	for _, at := range w.c.Doublings {
		w.loop.after(at, func() { w.double(w.rand.Uint64(), 0) })
	}
	for _, at := range w.c.Joins {
		w.loop.after(at, func() {
			if spare := w.anyOut(); spare != nil && !w.ending {
				spare.join()
			}
		})
	}
}

// useStandbys returns what an operator's node adds to each plan.
func (w *World) useStandbys() ring.Change {
	alive := make(map[ring.NodeID]bool)
	for _, m := range w.machines {
		alive[m.nodeID] = m.up() != nil
	}
	return ring.UseStandbys{IsAlive: func(id ring.NodeID) bool { return alive[id] }}
}
