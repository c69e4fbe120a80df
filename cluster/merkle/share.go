package merkle

import (
	"context"
	"errors"

	"kvstore/cluster/ring"
)

// ErrNotWhole says that Share needs a copy that is damaged or being filled.
var ErrNotWhole = errors.New("a copy is not whole")

// Whole reports whether this node has a copy of a partition that lacks nothing that it once held.
func (k *Keeper) Whole(r *ring.Ring, n ring.Partition) bool {
	return r.Holds(n, k.o.Self) && !k.partitionState(n).filling && len(k.lost(r, n)) == 0
}

// Share is Give for a node that keeps its copy, and so must not give up damaged records. It sends
// no message if this node has nothing of the partition.
func (k *Keeper) Share(ctx context.Context, r *ring.Ring, n ring.Partition, to ring.NodeID) error {
	if len(k.lost(r, n)) > 0 {
		return ErrNotWhole
	}
	l := leavesOf(r, n)
	if err := k.makeExact(ctx, l); err != nil {
		return err
	}
	var err error
	if k.o.Store.Sum(l.lo, l.hi) != 0 {
		err = k.give(ctx, r, n, to, nil)
	}
	if log := k.logOf(n); err == nil && hasEntries(log) && r.Holds(n, k.o.Self) { // that leaves the logged records to the log
		err = k.askApplied(ctx, to, n, log.Last())
	}
	// A copy that is being filled sends what it has. Unless it is new, it has acknowledged more.
	position, unfilled := r.Unfilled(n)
	lacks := k.partitionState(n).filling && (!unfilled || r.Replicas(n)[position] != k.o.Self)
	if errors.Is(err, errFilling) || errors.Is(err, errDamaged) || err == nil && lacks {
		return ErrNotWhole
	}
	return err
}
