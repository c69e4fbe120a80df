package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// maxReplicas is the maximum replication factor if it changes, and maxPerCentre the maximum for
// each of several data centres.
const maxReplicas, maxPerCentre = 5, 3

// addReplicationChanges adds changes of the replication factor to the plan of a seed, most of them
// while clients work. The other draws of the seed stay the same. Numeric levels are removed,
// because they would not form quorums among five replicas.
func addReplicationChanges(c *Config, r *rand.Rand) {
	c.Profile += ", replication"
	c.MinReplicas = 1
	if slices.Contains(c.Once, DeleteData) || slices.Contains(c.Once, Ruin) {
		c.MinReplicas = 2 // with one replica, a lost disk would lose acknowledged writes
	}
	c.Keys = slices.Clone(c.Keys)
	for i := range c.Keys {
		k := &c.Keys[i]
		for _, levels := range []*[]op.Level{&k.R, &k.W} {
			*levels = slices.DeleteFunc(slices.Clone(*levels), func(l op.Level) bool { return l == op.Two })
		}
	}
	const around = 4 * faultLead
	for range 3 + r.IntN(4) {
		at := time.Duration(r.Int64N(int64(c.Plan.Length * 9 / 10)))
		if r.IntN(3) > 0 {
			at = c.Plan.Rounds[r.IntN(len(c.Plan.Rounds))] - faultLead + time.Duration(r.Int64N(int64(around)))
		}
		c.Plan.Strikes = append(c.Plan.Strikes, Strike{At: max(0, at), Fault: ChangeReplication, Machine: r.IntN(c.Machines), Draw: r.Uint64()})
	}
	c.Plan.number()
}

// replicate changes the replication factor.
func (w *World) replicate(s Strike, at *machine) {
	change := ring.Replication{N: w.c.MinReplicas + int(s.Draw>>8%uint64(maxReplicas-w.c.MinReplicas+1))}
	if w.c.Seesaw {
		if change.N = w.c.MinReplicas; w.newest.N == change.N {
			change.N++
		}
	}
	if len(w.newest.PerDC) > 0 {
		change.N = 0
		for c := range w.c.Centres {
			n := w.c.MinReplicas + int(s.Draw>>(8+8*c)%uint64(maxPerCentre-w.c.MinReplicas+1))
			change.PerDC = append(change.PerDC, ring.DCReplicas{DC: centre(c), N: n})
		}
	}
	w.operate(at, "replication "+ring.ReplicationText(change.N, change.PerDC), replan(change), nil)
}

// checkReplication returns an error if the newest ring has more or fewer replicas than configured.
// An aborted change may leave extra replicas, which the next plan removes.
func (w *World) checkReplication() error {
	r := w.newest
	if err := CheckRing(r); err != nil {
		return err
	}
	for p := range ring.Partition(r.Q) {
		if n := len(r.Replicas(p)); n > r.N {
			return fmt.Errorf("partition %d has %d replicas of %d", p, n, r.N)
		}
	}
	return nil
}
