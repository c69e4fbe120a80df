package writes

import (
	"context"
	"errors"
	"fmt"

	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// Reconcile ends the read of a quorum in which some nodes had another head than the local copy. The
// write goes on when the local copy has their elements, and the replicas among them have its own. If
// time runs out, nothing was written, and the next write finds less to do.
func (w *writeOp) Reconcile(with []reads.Holder) {
	c := w.c
	w.isWide = false
	c.node.Metrics.Repairs.Add(uint64(len(with)))
	c.node.Options.Collections.Go(w.To.Deadline.At(), func(ctx context.Context) {
		defer c.node.Options.EndTurn()
		if err := w.exchange(ctx, with); err != nil && ctx.Err() == context.DeadlineExceeded && w.regainsTime() {
			w.Reconcile(with)
			return
		} else if err != nil {
			c.node.Options.Missed(w.To.Partition)
			if w.wrote || w.state != writeReading || !errors.Is(err, op.ErrFull) { // else a replica that lacks less may run the write
				err = fmt.Errorf("%w: %w: %s", op.ErrNoQuorum, reads.ErrHeadsDiffer, err.Error())
			}
			w.enter(w.end(err))
			return
		}
		w.reconciled = true
		w.enc = w.enc[:0] // the quorum holds what the last run saw
		w.enter(w.quorumRead(new(vclock.Object), nil))
	})
}

func (w *writeOp) exchange(ctx context.Context, with []reads.Holder) error {
	c := w.c
	peer := func(h reads.Holder) replica.Peer {
		return func(request []byte) ([]byte, error) {
			return c.node.Options.Collections.AskElements(ctx, h.ID, request)
		}
	}
	for _, h := range with {
		if h.ID == c.node.Options.Self {
			continue
		}
		trust, err := w.trustIn(h, peer(h))
		switch trust.Awaited = true; {
		case err != nil:
		case c.node.Options.Terms.Used():
			err = c.reads.Pull(ctx, w.To.Key, h.ID, trust)
		default:
			err = c.node.Options.Replica.Pull(w.To.Key, peer(h), trust)
		}
		if err != nil {
			return err
		}
	}
	if w.leavesGaps() {
		return nil
	}
	for _, h := range with {
		if h.ID == c.node.Options.Self || h.Fallback {
			continue
		}
		to := replica.Awaited(peer(h))
		// A replica with a full disk may keep its gaps, or nothing could free its space. It takes only
		// effects that do. A run without an effect is confirmed afterwards.
		if err := c.node.Options.Replica.Push(w.To.Key, to, 0); errors.Is(err, op.ErrFull) && w.state == writeReading {
			c.node.Options.Missed(w.To.Partition)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// trustIn says how the elements of a node are merged. A copy that is being filled treats the key as
// the fill will: its old values yield to those of a replica that answers reads.
func (w *writeOp) trustIn(h reads.Holder, peer replica.Peer) (replica.MergeRule, error) {
	switch {
	case h.Fallback:
	case w.To.View.Local[w.To.Partition] < 0:
		return replica.MergeRule{}, errors.New("a fallback does not copy a replica's collection")
	case w.c.node.Owner.Lacks(w.To.Partition)&owner.LacksPast != 0:
		horizon, err := replica.HorizonAt(w.To.Key, peer)
		return replica.MergeRule{Whole: true, ReplaceUpTo: horizon}, err
	}
	return replica.MergeRule{}, nil
}

// leavesGaps reports whether a write that has pulled a collection need not push it. A strict leader
// replicates the record anyway, and replicas that are behind pull it then.
func (w *writeOp) leavesGaps() bool {
	if !w.To.Strict || w.state != writeReading {
		return false
	}
	var o vclock.Object
	held, err := w.c.node.Options.Replica.Load(w.To.Key)
	return err == nil && o.Decode(held) == nil && o.Term != 0
}
