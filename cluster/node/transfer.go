package node

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/rs/zerolog"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/hints/handoff"
	"kvstore/cluster/keyspace"
	"kvstore/cluster/liveness"
	"kvstore/cluster/member"
	"kvstore/cluster/merkle"
	"kvstore/cluster/node/load"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/cluster/rpc/call"
	"kvstore/storage"
	"kvstore/storage/key"
)

// Transfer configures how partitions move; see transfer.Options and merkle.Options.
type Transfer struct {
	Rate  int64 // bytes a second; 0 for the default
	Moves int   // partitions at a time; 0 for the default
}

// copies is this node's data as package transfer moves it; see transfer.Copies.
type copies struct {
	*merkle.Keeper
	self     ring.NodeID
	ring     *member.View
	store    engine.Store
	replica  *replica.Replica
	requests *nodestate.Node
	keyspace *keyspace.Keyspace
	handoff  *handoff.Handoff
	terms    *term.Keeper
	logs     *replog.Set
	commit   func() error
	log      zerolog.Logger
}

// Enter implements transfer.Copies. This node was in no ring when some databases were flushed at
// the sources, so it flushes them first.
func (c copies) Enter(ctx context.Context, p ring.Partition, from []ring.NodeID, enough int, moved func(keys int, bytes int64)) error {
	for _, id := range from {
		if err := c.keyspace.Meet(ctx, id); err != nil {
			return err
		}
	}
	if err := c.Keeper.Enter(ctx, p, from, enough, moved); err != nil {
		return err
	}
	return c.awaitLog(ctx, p, (*replog.Log).Enter)
}

// awaitLog takes a step of a move in the replicated log of a partition, if that has one. After an error the whole step is repeated.
func (c copies) awaitLog(ctx context.Context, p ring.Partition, step func(*replog.Log, context.Context) error) error {
	log := c.logs.Of(p)
	if log == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, liveness.Limit)
	defer cancel()
	return step(log, ctx)
}

func (c copies) mustLeaveLog(p ring.Partition) bool {
	log := c.logs.Of(p)
	return log != nil && log.MustLeave()
}

// Serve implements transfer.Copies.
func (c copies) Serve(p ring.Partition) {
	c.terms.HandOver(p)
	c.requests.CaughtUp(p)
}

// Give implements transfer.Copies.
func (c copies) Give(ctx context.Context, p ring.Partition, to ring.NodeID, moved func(keys int, bytes int64)) error {
	if c.ring.Load().Holds(p, c.self) {
		c.terms.HandOver(p)
		if err := c.awaitLog(ctx, p, func(l *replog.Log, ctx context.Context) error { return l.HandOver(ctx, to) }); err != nil {
			return err
		}
	}
	return c.Keeper.Give(ctx, p, to, moved)
}

// Left implements transfer.Copies. A copy that was being filled is left over even if it is empty,
// because only Drop ends its fill.
func (c copies) Left(r *ring.Ring) (ps []ring.Partition, kept bool) {
	for p := range ring.Partition(r.Q) {
		hasForeignFill := c.IsFilling(p) && !transfer.Concerns(r, p, c.self)
		if !hasForeignFill && !holdsForeign(c.store, r, p, c.self) && !c.mustLeaveLog(p) {
			continue
		}
		if hinted, err := c.handoff.Outstanding(p); err != nil || hinted {
			kept = true
		} else {
			ps = append(ps, p)
		}
	}
	return ps, kept
}

// Clean implements transfer.Copies. The node leaves next, so no power failure may undo its drops.
func (c copies) Clean(r *ring.Ring) bool {
	if len(c.handoff.Hints().Targets()) > 0 {
		return false
	}
	for p := range ring.Partition(r.Q) {
		if holdsForeign(c.store, r, p, c.self) || c.mustLeaveLog(p) {
			return false
		}
	}
	return c.store.DB.Sync() == nil
}

// Mark implements transfer.Copies with the sum of a partition's records. A replicated log first has to do without them.
func (c copies) Mark(ctx context.Context, p ring.Partition) (uint64, error) {
	if err := c.awaitLog(ctx, p, (*replog.Log).Leave); err != nil {
		return 0, err
	}
	lo, hi := leavesOf(c.ring.Load(), p)
	if !c.store.DB.SumsExact(lo, hi) {
		if err := rebuildSums(ctx, c.store, lo, hi, c.replica.SumAnew); err != nil {
			return 0, err
		}
	}
	return c.store.DB.Sum(lo, hi), nil
}

// Reasons not to drop a partition yet. All of them pass.
var (
	errRingMoved = errors.New("the ring has changed")
	errWritten   = errors.New("something was written to it meanwhile")
	errKept      = errors.New("some of it is kept for nodes that are away")
)

// Drop implements transfer.Copies. It keeps the ring, because another ring could make this node a
// replica again.
func (c copies) Drop(ctx context.Context, r *ring.Ring, p ring.Partition, mark uint64) error {
	first, last := r.SlotRange(p)
	if _, err := c.replica.Count(ctx, 0, first, last); err != nil { // waits until the node has counted what it started with
		return err
	}
	return c.ring.Hold(func() error {
		now := c.ring.Load()
		if now.Q != r.Q || transfer.Concerns(now, p, c.self) || !slices.Equal(now.Replicas(p), r.Replicas(p)) {
			return errRingMoved
		}
		lo, hi := leavesOf(r, p)
		lower, upper := boundsOf(r, p)
		err := c.replica.Abandon(first, last, func() error {
			kept, err := c.handoff.Outstanding(p)
			switch {
			case err != nil:
				return err
			case kept:
				return errKept
			case c.mustLeaveLog(p):
				return errRingMoved
			case c.store.DB.Sum(lo, hi) != mark:
				return errWritten
			}
			c.requests.NoteLostRecords(p)
			return c.store.DB.DropRange(lower, upper)
		})
		if err != nil {
			return err
		}
		if err := c.Forget(p); err != nil {
			return err
		}
		c.log.Debug().Uint16("partition", uint16(p)).Msg("a partition that has left is dropped")
		return c.commit()
	})
}

// isMoving reports whether a transfer of a partition is under way.
func isMoving(r *ring.Ring, p ring.Partition) bool {
	if r == nil || int(p) >= r.Q {
		return false
	}
	t, found := r.TransferOf(p)
	return found && t.Step != ring.Waiting
}

// holdsForeign reports whether a node holds foreign records of a partition. Records that cannot be
// read count.
func holdsForeign(s engine.Store, r *ring.Ring, p ring.Partition, self ring.NodeID) bool {
	if transfer.Concerns(r, p, self) {
		return false
	}
	lo, hi := leavesOf(r, p)
	if s.DB.Sum(lo, hi) != 0 {
		return true
	}
	if s.DB.SumsExact(lo, hi) {
		return false
	}
	empty, err := s.IsEmpty(boundsOf(r, p))
	return !empty || err != nil
}

// leavesOf returns the leaves of a partition: from lo up to, and without, hi.
func leavesOf(r *ring.Ring, p ring.Partition) (lo, hi uint32) {
	first, end := r.TokenRange(p)
	return uint32(first >> storage.SumShift), uint32(end >> storage.SumShift)
}

// boundsOf returns the engine keys of a partition.
func boundsOf(r *ring.Ring, p ring.Partition) (lower, upper []byte) {
	lo, hi := r.TokenRange(p)
	return key.AppendToken(nil, uint64(lo)), key.AppendToken(nil, uint64(hi))
}

// barriers wait until members go by a new ring and everything is written that they had begun by
// older ones; see transfer.Peers.
type barriers struct {
	*call.Calls
	self     ring.NodeID
	await    func(ctx context.Context, from ring.NodeID, epoch ring.Epoch) (*ring.Ring, error)
	replica  *replica.Replica
	keeper   *merkle.Keeper
	keyspace *keyspace.Keyspace
	load     *load.Meter
}

// Reachable implements transfer.Peers.
func (b barriers) Reachable(id ring.NodeID) bool { return id == b.self || b.Connected(id) }

// Barrier implements transfer.Peers. The body is
//
//	epoch, see quorum.EpochOf (8) ‖ partition (2)
//
// and the answer how many keys of the partition the node holds, and about how many bytes they take,
// 8 bytes each. Numbers are big endian.
func (b barriers) Barrier(ctx context.Context, id ring.NodeID, r *ring.Ring, p ring.Partition) (transfer.Size, error) {
	body := binary.BigEndian.AppendUint64(nil, uint64(quorum.EpochOf(r)))
	answer, err := b.Ask(ctx, id, call.Barrier, binary.BigEndian.AppendUint16(body, uint16(p)))
	if err == nil && len(answer) != 16 {
		err = call.ErrMalformed
	}
	if err != nil {
		return transfer.Size{}, err
	}
	return transfer.Size{Keys: int64(binary.BigEndian.Uint64(answer)), Bytes: int64(binary.BigEndian.Uint64(answer[8:]))}, nil
}

// serve answers Barrier. Requests on keys look at the ring last under their key's lock, or are
// parked. Once the new ring is adopted, Drain waits until every lock was free once and all parked
// requests have run. Then nothing of an older ring is under way.
func (b barriers) serve(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	if len(body) != 10 {
		return nil, call.ErrMalformed
	}
	epoch, p := ring.Epoch(binary.BigEndian.Uint64(body)), ring.Partition(binary.BigEndian.Uint16(body[8:]))
	r, err := b.await(ctx, from, epoch)
	if err != nil {
		return nil, err
	}
	if int(p) >= r.Q {
		return nil, call.ErrMalformed
	}
	lo, hi := r.TokenRange(p)
	if err := b.replica.Drain(ctx, lo, hi); err != nil {
		return nil, err
	}
	b.keeper.Steady()
	keys := keysOf(ctx, b.keyspace, r, p)
	bytes := int64(float64(keys) * keyBytes(ctx, b.load, b.keyspace))
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(keys)), uint64(bytes)), nil
}

// keyBytes returns about how many bytes a key takes on this node's disk, 0 when that is not known.
func keyBytes(ctx context.Context, l *load.Meter, k *keyspace.Keyspace) float64 {
	stored := l.Stored()
	keys, known := k.Held(ctx, 0, ring.Slots-1)
	if !known {
		return 0
	}
	return float64(stored) / float64(keys+1)
}
