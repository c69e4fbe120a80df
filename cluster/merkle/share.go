package merkle

import (
	"context"
	"encoding/binary"
	"errors"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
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
		err = k.askCovers(ctx, to, n, log)
	}
	// A copy that is being filled sends what it has. Unless it is new, it has acknowledged more.
	position, unfilled := r.Unfilled(n)
	lacks := k.partitionState(n).filling && (!unfilled || r.Replicas(n)[position] != k.o.Self)
	if errors.Is(err, errFilling) || errors.Is(err, errDamaged) || err == nil && lacks {
		return ErrNotWhole
	}
	return err
}

// askCovers returns nil if the log of another node has each committed entry of the local one. If most replicas stop at once, it
// cannot apply the last ones.
func (k *Keeper) askCovers(ctx context.Context, id ring.NodeID, n ring.Partition, log Log) error {
	term, index := log.End()
	body := binary.BigEndian.AppendUint16([]byte{opCovers}, uint16(n))
	_, err := k.ask(ctx, id, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(body, uint64(term)), index), new(Tally))
	return err
}

// serveCovers answers opCovers.
func (k *Keeper) serveCovers(ctx context.Context, m *reader) error {
	log, term, index := k.logOf(ring.Partition(m.Uint16())), vclock.Term(m.Uint64()), m.Uint64()
	switch {
	case m.Failed():
		return errMalformed
	case log == nil:
		return errNotReplica
	case !log.AwaitCovering(ctx, term, index):
		return errUnapplied
	}
	return nil
}
