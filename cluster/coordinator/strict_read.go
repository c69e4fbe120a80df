package coordinator

import (
	"context"
	"errors"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// readStrict is what a linearizable read has beside the rest.
type readStrict struct {
	linearizable bool        // only replicas that vote may answer
	collects     vclock.Term // of the leader that reads; 0 for other reads
	repairs      bool        // some answers stand for acknowledged repairs
	unvouched    bool        // a replica holds its answer, or the repair, without having accepted it
	pending      bool        // only the leader can answer the client; see journal.Pending
}

// chooseStrict decides whether the read is linearizable. The caller holds mu.
func (o *readOp) chooseStrict() {
	o.readStrict = readStrict{}
	w, _ := o.next.(*writeOp)
	if w != nil && w.strict {
		o.linearizable, o.collects = true, w.grant.Tenure.Term
	} else if o.next == nil || w != nil && w.role == forQuery {
		o.linearizable = o.c.isLinearizable(o.v, o.part, o.levels.Mode, o.levels.R)
	}
}

// notePending takes what a replica says of its journal. The caller holds mu.
func (o *readOp) notePending(is bool) {
	if is && o.linearizable && o.next == nil {
		o.pending = true
	}
}

// concludeStrict is conclude for answers whose newest is strict. The caller holds mu.
func (o *readOp) concludeStrict(behind uint64) readState {
	if behind == 0 && o.tally.ok == o.v.placements[o.part].all() && !o.repairs {
		o.unvouched = false // no replica is left that could hold a rival
	}
	// A leader writes the record in its own term anyway.
	goesToLeader := o.next != nil || o.unvouched || o.pending
	if behind == 0 || goesToLeader || !o.c.keeps(term.Finish) {
		return o.reply()
	}
	o.blocking, o.repairs = true, true
	return o.repairAll(behind)
}

// needsLeader reports whether a client's read must not answer with a strict object: the replicas have
// not shown that it is decided, or it may have expired.
func (o *readOp) needsLeader(object *vclock.Object, now int64) bool {
	if (!o.unvouched || o.v.placements[o.part].n == 1) && !o.c.mayHaveExpired(object, now) {
		return false
	}
	levels, _ := o.c.levels(o.req.Effective, false)
	return o.c.isLinearizable(o.v, o.v.ring.PartitionOf(o.key.Token), levels.Mode, levels.R)
}

// queryLeader is query for a strict key. It asks again while the leader changes.
func (c *Coordinator) queryLeader(ctx context.Context, r *op.Request, q *wire.Message) error {
	if q.ID == 0 {
		c.Metrics.StrictLeaderReads.Add(1)
	}
	for deadline := time.Now().Add(q.Timeout); ; time.Sleep(ringWait) {
		err := c.query(ctx, r, q)
		if errors.Is(err, op.ErrChanging) { // the last replica does not lead
			err = op.ErrNoQuorum
		}
		if q.Timeout = time.Until(deadline); !errors.Is(err, op.ErrNoQuorum) || q.Timeout <= 2*ringWait || ctx.Err() != nil {
			return err
		}
	}
}
