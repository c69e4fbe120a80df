package ring

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"kvstore/config/profile"
)

// Options configure the ring that Build makes. Zero fields keep the value of the previous ring.
type Options struct {
	ClusterID   uint64
	ClusterName string
	Partitions  int // Q of a new cluster; default DefaultPartitions
	N           int // replicas per partition; default 3, or the sum of PerDC
	PerDC       []DCReplicas
	// Only for a new cluster, as in Ring. Follows needs Partitions to be 0.
	Protected, Follows, OnePrimary bool
	Profile                        profile.Profile
	Agreement                      Agreement
}

// DefaultN is the default number of replicas.
const DefaultN = 3

// Build returns the ring of the given members that follows prev, and the plan of the moves. Prev is
// nil for a new cluster. The ring has the new table at once and no transfers, so Build is for rings
// without data. It is a pure function: every node that builds from the same ring and members gets
// the same table. It may fail with ErrOutgrown.
func Build(prev *Ring, members []Member, o Options) (*Ring, *Plan, error) {
	r, err := successor(prev, o)
	if err != nil {
		return nil, nil, err
	}
	if r.Members, err = sortMembers(members); err != nil {
		return nil, nil, err
	}
	if prev != nil {
		if err := prev.checkGrowth(r); err != nil {
			return nil, nil, err
		}
	} else if r.Follows {
		r.Q = r.evenPartitions(1)
	}
	c := newClaim(r, prev, nil)
	if len(c.nodes) == 0 {
		return nil, nil, errors.New("no member can hold partitions: all are leaving or weigh nothing")
	}
	c.run()
	c.layTable(r)
	if err := r.assemble(); err != nil {
		return nil, nil, err
	}
	if r, err = r.withPreferred(cmp.Or(prev, r)); err != nil {
		return nil, nil, err
	}
	plan := c.plan(r, prev)
	plan.Transfers = movesOf(r, prev)
	return r, plan, nil
}

// successor returns the ring after prev with everything but members and table.
func successor(prev *Ring, o Options) (*Ring, error) {
	r := &Ring{ClusterID: o.ClusterID, ClusterName: o.ClusterName, Epoch: 1, Q: o.Partitions, N: o.N, PerDC: sortPerDC(o.PerDC),
		Protected: o.Protected, Follows: o.Follows, OnePrimary: o.OnePrimary, Profile: o.Profile, Agreement: o.Agreement}
	if prev != nil {
		if o.Partitions != 0 && o.Partitions != prev.Q {
			return nil, fmt.Errorf("%d partitions: the cluster has %d, and keeps them", o.Partitions, prev.Q)
		}
		if o.ClusterID != 0 && o.ClusterID != prev.ClusterID {
			return nil, fmt.Errorf("cluster id %x: the ring is of %x", o.ClusterID, prev.ClusterID)
		}
		r.ClusterID, r.Epoch, r.Q, r.Doublings = prev.ClusterID, prev.Epoch+1, prev.Q, prev.Doublings
		r.Generation, r.Paused, r.Protected = prev.Generation, prev.Paused, prev.Protected
		r.Follows, r.OnePrimary, r.Profile, r.Agreement = prev.Follows, prev.OnePrimary, prev.Profile, prev.Agreement.inNextRing()
		r.Prev, r.Gone = prev.Voters(), slices.Clone(prev.Gone)
		if r.ClusterName == "" {
			r.ClusterName = prev.ClusterName
		}
		if r.N == 0 && len(r.PerDC) == 0 {
			r.N, r.PerDC = prev.N, slices.Clone(prev.PerDC)
		}
	}
	if r.N == 0 {
		for _, dc := range r.PerDC {
			r.N += dc.N
		}
	}
	if r.Q == 0 {
		r.Q = DefaultPartitions
	}
	if r.N == 0 {
		r.N = DefaultN
	}
	r.Planned = r.Epoch
	return r, cmp.Or(checkShape(r.Q, r.N), checkPerDC(r.N, r.PerDC))
}
