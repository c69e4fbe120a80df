package ring

import (
	"errors"
	"fmt"
)

// The partitions of a ring with Follows follow its nodes. There is one while every node has all data, so that
// strict transactions have one leader and one journal. A change that would divide the data among the nodes is
// refused with ErrOutgrown until doublings have led to DefaultPartitions. Its caller doubles, and tries again.

// ErrOutgrown says that the partitions have to be doubled before a change.
var ErrOutgrown = errors.New("the partitions have to be doubled first")

// MayGrow reports whether the partitions will be doubled once the nodes divide the data.
func (r *Ring) MayGrow() bool { return r.Follows && r.Q < DefaultPartitions }

// surplus returns by how many the members that may hold partitions outnumber the replicas. It is 0 if each of
// them gets all data.
func (r *Ring) surplus() (n int) {
	holders := make(map[string]int)
	for i := range r.Members {
		if m := &r.Members[i]; m.holds() && r.ReplicasIn(m.DC) > 0 {
			holders[m.DC]++
			n++
		}
	}
	if len(r.PerDC) == 0 {
		return max(n-r.N, 0)
	}
	for _, dc := range r.PerDC {
		n -= min(holders[dc.DC], dc.N)
	}
	return n
}

// checkGrowth returns ErrOutgrown if next needs more partitions than r has. A surplus that r has already, as
// after Abort, does not count: it must not keep a dead member from being removed.
func (r *Ring) checkGrowth(next *Ring) error {
	if r.MayGrow() && next.surplus() > r.surplus() {
		return ErrOutgrown
	}
	return nil
}

// CheckGrow returns why the doublings that ErrOutgrown asks for cannot begin now, or nil.
func (r *Ring) CheckGrow() error {
	if err := r.CheckDouble(); err != nil {
		return fmt.Errorf("the nodes would divide the data, which needs %d partitions: %w", DefaultPartitions, err)
	}
	return nil
}

// Grown returns what the doublings make of r, in its epoch. It serves to show a plan.
func Grown(r *Ring) (*Ring, error) {
	if err := r.CheckGrow(); err != nil {
		return nil, err
	}
	d := r.draft()
	for d.Epoch = r.Epoch; d.MayGrow(); {
		d.double()
	}
	return d.sealInOrder()
}
