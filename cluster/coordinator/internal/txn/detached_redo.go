package txn

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// A branch whose node is lost during the commit may or may not have stored its effects. A program can
// give each of its keys a redo: a step that finds out which, at the next soft primary, and stores the
// effects if they are missing. The redos of such branches run as a second transaction. If that commits,
// the client gets the reply of the first. The redos of a group run in the order of its transactions.

// redoing is what a run knows about its redos.
type redoing struct {
	redos      []op.Step
	moved      int           // bytes of the arguments of a move's steps
	completion []op.Step     // of a large move, or nil; see op.Op.Completion
	unsure     []ring.NodeID // whose branches may have stored their effects
	isPartial  bool          // redos cannot complete the run: a branch has stored nothing, or a transaction has given none
}

// MayRedo implements Tx. A forwarded transaction has no redos, because its client may have given up.
func (t *txn) MayRedo() bool { return t.slow != nil && t.job.HasLocalClient() }

// Redo implements Tx.
func (t *txn) Redo(s op.Step) {
	if t.MayRedo() {
		t.slow.redos = append(t.slow.redos, s)
	}
}

// noteMove follows a step of a move. The source of a large one waits long for its destination, and may lose its lead
// meanwhile, although no node fails.
func (r *redoing) noteMove(s *op.Step) {
	size := inflight.SizeOf(nil, s.Args)
	if s.Op.Completion != nil && r.moved > op.Large && size <= op.Large {
		again := op.Step{Op: s.Op.Completion, DB: s.DB, Proto: s.Proto}
		_, again.Key, again.Args = inflight.Keep(nil, s.Key, slices.Clone(s.Args))
		r.completion = []op.Step{again}
	}
	r.moved += size
}

// noteCommit notes the outcome of the branch at a node, and reports whether it may have committed.
func (r *redoing) noteCommit(node ring.NodeID, err error) bool {
	switch {
	case err == message.ErrPeerLost || errors.Is(err, op.ErrTimeout):
		r.unsure = append(r.unsure, node)
	case err != nil:
		r.isPartial = true
		return false
	}
	return true
}

// redo follows a run that has ended with ErrTimeout. It returns nil if all effects of that run are
// acknowledged now.
func (d *detached) redo() error {
	steps := slices.DeleteFunc(d.redos, func(s op.Step) bool {
		node, _ := d.primaryOf(d.local.v.Ring.PartitionOf(ring.TokenOf(s.DB, s.Key)))
		return !slices.Contains(d.unsure, node)
	})
	if d.local.isHalfMoved && d.completion != nil {
		steps = d.completion
	} else if len(steps) == 0 || d.isPartial {
		return op.ErrTimeout
	}
	d.programs, d.tokens = redoProgram{steps, bytes.Clone(d.job.Reply())}, nil
	d.job.To.Deadline.AllowWork(time.Now(), d.job.To.Levels.Timeout)
	if d.runAll() != nil || d.discarded {
		return op.ErrTimeout
	}
	d.c.node.Metrics.TransactionRedos.Add(1)
	return nil
}

// redoProgram implements Programs. It has no redos itself.
type redoProgram struct {
	steps []op.Step
	reply []byte // of the run that it completes
}

func (p redoProgram) Keys(_ [][]byte, fn func(db uint8, key []byte)) (open, readOnly bool) {
	for _, s := range p.steps {
		fn(s.DB, s.Key)
	}
	return false, false
}

func (p redoProgram) Run(tx op.Tx, _ op.Levels, _ [][]byte, out []byte) []byte {
	steps := slices.Clone(p.steps)
	if tx.Do(steps) == nil && slices.ContainsFunc(steps, func(s op.Step) bool { return len(s.Out) == 0 }) {
		tx.Discard()
	}
	return append(out, p.reply...)
}
