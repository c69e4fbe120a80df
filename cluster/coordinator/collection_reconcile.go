package coordinator

import (
	"context"
	"errors"
	"fmt"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// reconcile ends the read of a quorum in which some nodes had another head than the local copy. The
// write goes on when the local copy has their elements, and the replicas among them have its own. If
// time runs out, nothing was written, and the next write finds less to do.
func (w *writeOp) reconcile(with []holder) {
	c := w.c
	c.Metrics.Repairs.Add(uint64(len(with)))
	c.o.Collections.Go(w.deadline, func(ctx context.Context) {
		defer c.o.EndTurn()
		if err := w.exchange(ctx, with); err != nil {
			c.o.Missed(w.part)
			if w.wrote || w.state != writeReading || !errors.Is(err, op.ErrFull) { // else a replica that lacks less may run the write
				err = fmt.Errorf("%w: %w: %s", op.ErrNoQuorum, errUnequal, err.Error())
			}
			w.enter(w.end(err))
			return
		}
		w.reconciled = true
		w.enc = w.enc[:0] // the quorum holds what the last run saw
		w.enter(w.quorumRead(new(vclock.Object), nil))
	})
}

func (w *writeOp) exchange(ctx context.Context, with []holder) error {
	c := w.c
	peer := func(h holder) replica.Peer {
		return func(request []byte) ([]byte, error) { return c.o.Collections.AskElements(ctx, h.id, request) }
	}
	for _, h := range with {
		if h.id == c.o.Self {
			continue
		}
		trust, err := w.trustIn(h, peer(h))
		switch trust.Awaited = true; {
		case err != nil:
		case c.o.Terms != nil && c.o.Terms.Used():
			err = c.pull(ctx, w.key, h.id, trust)
		default:
			err = c.o.Replica.Pull(w.key, peer(h), trust)
		}
		if err != nil {
			return err
		}
	}
	if w.leavesGaps() {
		return nil
	}
	for _, h := range with {
		if h.id == c.o.Self || h.fallback {
			continue
		}
		to := replica.Awaited(peer(h))
		// A replica with a full disk may keep its gaps, or nothing could free its space. It takes only
		// effects that do. A run without an effect is confirmed afterwards.
		if err := c.o.Replica.Push(w.key, to, 0); errors.Is(err, op.ErrFull) && w.state == writeReading {
			c.o.Missed(w.part)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// trustIn says how the elements of a node are merged. A copy that is being filled treats the key as
// the fill will: its old values yield to those of a replica that answers reads.
func (w *writeOp) trustIn(h holder, peer replica.Peer) (replica.Trust, error) {
	switch {
	case h.fallback:
	case w.v.local[w.part] < 0:
		return replica.Trust{}, errors.New("a fallback does not copy a replica's collection")
	case w.c.own.Lacks(w.part)&owner.LacksPast != 0:
		horizon, err := replica.HorizonAt(w.key, peer)
		return replica.Trust{Whole: true, ReplaceUpTo: horizon}, err
	}
	return replica.Trust{}, nil
}

// ServeElements serves another node that reconciles a collection with this one, or replays its hint.
func (c *Coordinator) ServeElements(_ context.Context, _ ring.NodeID, request []byte) ([]byte, error) {
	k, use, err := replica.ParseRequest(request)
	if err != nil {
		return nil, err
	}
	v := c.view.Load()
	if v == nil || use == replica.AsTarget && !v.stores(v.ring.PartitionOf(k.Token)) {
		return nil, op.ErrNotReady
	}
	answer, err := c.o.Replica.ServeElements(request, replica.Trust{})
	if use == replica.AsSource && !c.Filled(k.Token) {
		return nil, op.ErrNotReady
	}
	return answer, err
}
