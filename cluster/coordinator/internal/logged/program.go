package logged

import (
	"bytes"
	"context"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

// program is a burst as a transaction sees it: the steps are its commands, and all of them share one entry. It implements op.Tx.
//
// It serves only what most transactions need. Anything else voids the run, and package txn runs the program again.
type program struct {
	b      *burst
	err    error // why the run is void
	isLong bool  // the program has asked for a goroutine
	steps  int
	names  []byte // of the keys, because a step only lends its key
}

// RunProgram runs the transaction of a local client as a burst, and reports whether it could. Then the request completes
// with its commit, which may be before RunProgram returns. Otherwise nothing has happened. The turn has to end afterwards.
func (c *Coordinator) RunProgram(v *quorum.View, r *op.Request) (hasRun bool) {
	programs := c.writes.Programs()
	if programs == nil || r.Key == nil || r.Rerun != nil || inflight.SizeOf(r.Key, r.Args) > op.Large || vary.AtOnce.IsSkipped() {
		return false
	}
	token := ring.TokenOf(r.DB, r.Key)
	b := c.beginBurst(v, r.DB, token)
	if b == nil {
		return false
	}
	defer b.free()
	if !b.admit(v, r, token) || !b.runProgram(programs, r) {
		return false
	}
	c.node.CountWrite(r)
	w := b.leaveReplies(r, 1)
	w.kept.keep(r)
	c.Await(&b.run, &b.to, len(r.Out)+len(w.kept.mem), w)
	return true
}

// runProgram gives a request its output, and proposes its effects. It reports whether that has succeeded.
func (b *burst) runProgram(programs op.Programs, r *op.Request) bool {
	defer b.dropCopies()
	defer b.group.Unlock()
	p := &b.program
	*p = program{b: b, names: recycle.Release(p.names)}
	r.Out = programs.Run(p, b.to.Levels, r.Args, r.Out[:0])
	if r.IsLong = p.isLong; p.err != nil || b.propose(r) != nil {
		return false
	}
	if p.steps == 0 { // its reply tells of no key, so it waits for nothing
		b.run.Begin(b.run.log, b.run.partitions)
	}
	return true
}

// Do implements op.Tx.
func (p *program) Do(steps []op.Step) error {
	if p.err != nil || len(steps) == 0 {
		return p.err
	}
	if p.steps += len(steps); p.steps > vary.LoopSteps.Or(inflight.MaxLoopSteps) {
		return p.Detach()
	}
	b, writes := p.b, 0
	b.tokens = b.tokens[:0]
	for i := range steps {
		if b.tokens = append(b.tokens, ring.TokenOf(steps[i].DB, steps[i].Key)); steps[i].Op.Write {
			writes++
		}
	}
	if len(b.copies)+writes > maxEntryCommands {
		return p.giveUp()
	}
	b.prefetch()
	for i := 0; i < len(steps) && p.err == nil; i++ {
		p.err = p.runStep(&steps[i], b.tokens[i])
	}
	return p.err
}

// runStep runs a step on the working copy of its key.
func (p *program) runStep(s *op.Step, t ring.Token) error {
	b, from := p.b, len(p.names)
	if !b.c.Covers(b.to.View, s.DB) {
		return errHeldUp
	}
	p.names = append(p.names, s.Key...)
	k := b.copyOf(replica.Key{Token: t, DB: s.DB, Name: p.names[from:len(p.names):len(p.names)]})
	if k == nil || b.c.writes.IsHeld(t) {
		return errHeldUp
	}
	b.cmd.Op, b.cmd.Args, b.cmd.Proto, b.cmd.Reserve, b.step = s.Op, s.Args, s.Proto, s.Reserve, s
	err := b.runOn(k, false)
	if b.step = nil; err != nil || b.bytes > vary.LoopBytes.Or(maxBurstBytes) {
		return errHeldUp
	}
	if s.Out, s.Found = recycle.Append(s.Out, b.call.Out), b.call.Exists; s.Later != nil {
		*s.Later = bytes.Clone(s.Out)
	}
	return nil
}

// giveUp voids the run.
func (p *program) giveUp() error {
	p.err = errHeldUp
	return p.err
}

// Detach implements op.Tx.
func (p *program) Detach() error {
	p.isLong = p.isLong || p.err == nil
	return p.giveUp()
}

// These methods of op.Tx void the run.

func (p *program) Flush(int, bool, func() error) error             { return p.giveUp() }
func (p *program) List(bool, op.TakeSnapshot) (op.Snapshot, error) { return nil, p.giveUp() }
func (p *program) Continue(op.Pages) (op.Ticket, error)            { return op.Ticket{}, p.giveUp() }
func (p *program) Discard()                                        { _ = p.giveUp() }
func (p *program) Abort()                                          { _ = p.giveUp() }
func (p *program) AfterCommit(func())                              { _ = p.giveUp() }
func (p *program) Publish(func()) bool                             { return p.giveUp() != nil }

// These have nothing to do, because one entry commits all keys or none.

func (*program) CommitLast(uint8, []byte) {}
func (*program) MayRedo() bool            { return false }
func (*program) Redo(op.Step)             {}

// Detached implements op.Tx.
func (*program) Detached() bool { return false }

// Context implements op.Tx.
func (p *program) Context() context.Context { return p.b.c.node.Tasks.Context() }
