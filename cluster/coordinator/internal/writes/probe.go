package writes

import (
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/pieces"
)

// Probe describes a write that a transaction needs for one of its keys. Like any write that depends on the value,
// it gets the lead, replaces a damaged record, reads a quorum, and ends when a quorum holds what it saw. It passes
// the queue of its key, which its own transaction may hold.
type Probe struct {
	View    *quorum.View
	Key     replica.Key
	Levels  op.Levels
	Client  ring.NodeID // its data centre is the local one
	Timeout time.Duration
	Grant   owner.Grant // may be zero; the probe releases it
	// Keeps reports whether a strict record of an earlier term may stay in that term, if a majority has it. Otherwise,
	// and if Keeps is nil, the probe stores it again.
	Keeps func(*vclock.Object) bool
	// MayTurnToLog lets a sloppy probe go on as a logged one, in place of ending with message.ErrStrict.
	MayTurnToLog bool
}

// ProbeDone takes the outcome of a probe, and the grant under which it has run. Both are valid during the call,
// which must not block. It is the purpose of the probe's write.
type ProbeDone func(reply []byte, under *owner.Grant, err error)

// Probe runs an operation without effect.
func (c *Coordinator) Probe(p Probe, o *op.Op, done ProbeDone) {
	w := c.getProbe(p, o, done)
	if err := w.rep.Choose(); err != nil {
		w.enter(w.end(err))
		return
	}
	w.enter(writeApplying)
}

// opTakeOver is the operation of ProbeJournal.
var opTakeOver = &op.Op{Name: "take-over", Write: true, Run: func(c *op.Call) {
	if c.Exists {
		c.Out = pieces.Append(append(c.Out, 1), c.Value)
	}
}}

// ProbeJournal gets the lead and a term, reads a journal from a majority, and carries it into that term. The
// reply is 1 and the entries, or empty if there is no record.
func (c *Coordinator) ProbeJournal(p Probe, done ProbeDone) {
	w := c.getProbe(p, opTakeOver, done)
	if err := w.rep.BecomeStrict(false); err != nil {
		w.enter(w.end(err))
		return
	}
	w.enter(writeApplying)
}

// opReplace stands for effects that do not depend on the value. It never runs.
var opReplace = &op.Op{Name: "replace", Write: true, Depends: op.Never}

// Cover gives a stored event that has replaced its key unread the second run of a single write, which makes it
// cover what stale replicas hold.
func (c *Coordinator) Cover(p Probe, by vclock.Dot, unseen *vclock.Object, done ProbeDone) {
	w := c.getProbe(p, opReplace, done)
	if err := w.rep.Choose(); err != nil {
		w.enter(w.end(err))
		return
	}
	w.wrote, w.outcome, w.Cmd.Dot = true, runStored, by
	w.enter(w.runAgain(unseen))
}

func (c *Coordinator) getProbe(p Probe, o *op.Op, done ProbeDone) *writeOp {
	w, now := c.getWrite(done), time.Now()
	w.set(p.View, p.Key, o, nil, p.Levels)
	w.To.Origin, w.To.Grant, w.To.Deadline = p.Client, p.Grant, c.node.Deadline(now, p.Timeout, p.Levels.Limit)
	w.Cmd.Began, w.nested, w.single, w.keeps = now, true, true, p.Keeps
	w.mayTurn = p.MayTurnToLog
	w.Keep()
	return w
}

func (ProbeDone) isStrict(w *writeOp, found bool) bool { return found || w.isAskedStrict() }

// withoutLead never goes to another node: a probe needs the lead where its transaction is.
func (ProbeDone) withoutLead(w *writeOp) bool {
	if !w.givesWay() {
		return false
	}
	w.enter(w.end(message.ErrGaveWay))
	return true
}

// givesWay reports whether the transaction of a probe has to run again, because the lead is refused. That ends
// its grants, for which the transaction that keeps this lead may be waiting. A first replica waits twice, so
// that only one of the two gives way. A degraded node takes no lead back for the client of another one.
func (w *writeOp) givesWay() bool {
	if isForeign := w.To.Origin != 0 && w.To.Origin != w.To.View.Self; isForeign && w.hasSuccessor() {
		return true
	}
	w.leadWaits++
	isBehind := int(w.To.View.Local[w.To.Partition]) != w.c.node.AgreedFirst(w.To.View, w.To.Partition, w.To.Levels.W)
	hasWaited := w.leadWaits > 2 || w.leadWaits > 1 && isBehind
	return hasWaited && w.c.node.Owner.IsRefused(w.To.Lead())
}

func (done ProbeDone) finish(w *writeOp, err error) {
	done(w.call.Out, &w.To.Grant, err)
	w.Release()
}
