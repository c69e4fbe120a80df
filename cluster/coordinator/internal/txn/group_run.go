package txn

import (
	"errors"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/progress"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

// errLeaves voids the run of a transaction that needs a run of its own. From a step with long work it ends the
// shared run, whose transactions then go on by themselves.
var errLeaves = op.Internal("the transaction cannot share a run")

// groupedTxn is a transaction in a group. It implements Tx for its part of the shared run.
type groupedTxn struct {
	*txn                        // the shared one; nil while the transaction waits
	own           *txn          // answers the client
	signs         *progress.Run // nil for a client of this node
	ties          []tie
	fewTies       [2]tie // memory for ties
	joined        time.Time
	began         time.Time // of its part of the run
	writtenBefore int       // branch.writingSteps at that time
	isSpread      bool      // it is a script, and has had steps at other nodes
	hasEffects    bool
	deferred      func(out []byte) []byte // completes its reply in this run, or nil; see DoLast
	discarded     bool
	leaves        bool
	passing
}

// sharedProgram runs transactions one after the other. It implements Programs.
type sharedProgram struct {
	c     *Coordinator
	group *groupCommit
	first *writes.Job
	txns  []*groupedTxn
	began time.Time
	lost  time.Duration // to a failure

	isAnswered bool // see answerEarly
	most       runBounds
}

// commit runs the program like a detached transaction, and has its transactions answered. They keep half of their
// time, in case they have to run by themselves.
func (p *sharedProgram) commit(t *txn) {
	j := p.first.ForGroup()
	t.warming = warming{}
	t.job, t.routed, t.programs, t.slow = j, p.txns[0].own.routed, p, &detached{txn: t, boldness: guessFree}
	if t.slow.mayGuess = len(p.txns) > 1 || p.txns[0].own.isOpen; !t.routed {
		t.slow.boldness = guessHeld // the groups of other nodes want the same keys
	}
	err := t.slow.runAll()
	if err != nil {
		p.lost = time.Since(p.began) - t.slow.excused
	}
	messages, after := t.publication, t.after
	t.job, t.slow, t.after, t.publication = nil, nil, nil, nil
	if j.Release(); messages != nil {
		messages.send(after, func() { p.finish(nil) })
		return
	}
	if err == nil {
		callAll(after)
	}
	p.finish(err)
}

// Keys implements Programs.
func (p *sharedProgram) Keys(_ [][]byte, fn func(db uint8, key []byte)) (open, readOnly bool) {
	for _, m := range p.txns {
		m.own.programs.Keys(m.own.job.Cmd.Args, fn)
	}
	return false, false // a transaction that would run for long leaves
}

func (p *sharedProgram) fits(j *writes.Job) bool {
	return j.To.View == p.first.To.View && j.To.Partition == p.first.To.Partition && isSameQuorum(j.To.Levels, p.first.To.Levels)
}

func isSameQuorum(a, b op.Levels) bool {
	return a.W == b.W && a.Mode == b.Mode && a.Raised == b.Raised
}

// Run implements Programs. Each transaction keeps its own reply and events.
func (p *sharedProgram) Run(tx op.Tx, _ op.Levels, _ [][]byte, out []byte) []byte {
	t := tx.(*txn)
	b, j := t.local, t.job
	defer func() { t.job = j }()
	b.runs = groupOfTxns
	d, began := t.slow, time.Now()
	// One transaction must not change the mode of the others.
	isAsAsked := isSameQuorum(j.To.Levels, p.first.To.Levels)
	replies := 0 // bytes for the clients of other nodes
	for i, m := range p.txns {
		effects := b.written + m.own.job.Size()
		isFull := effects > p.most.effects || effects+replies > p.most.message
		if m.began = time.Now(); i > 0 && (isFull || b.exceedsShare(began)) {
			p.putBack(i)
			break
		}
		if m.leaves = m.leaves || !isAsAsked || m.isLate(); m.leaves {
			continue
		}
		hadMet := b.metUnknownKey
		if m.runIn(t); t.err == nil && b.metUnknownKey != hadMet {
			t.err = d.probeTogether(p.txns[i+1:])
			began = time.Now()
		}
		if t.err != nil {
			break
		}
		if own := m.own.job; !own.HasLocalClient() {
			replies += len(own.Reply())
		}
	}
	p.completeDeferred(t)
	d.settleGuesses()
	if t.err == nil && p.mayUndoLaterWrite(d) {
		t.err = message.ErrConflict
	}
	if holdsBriefly := len(d.remotes) == 0 && !d.isStrict; holdsBriefly && b.roundTrip > distant {
		p.giveWay()
	}
	return out
}

// mayUndoLaterWrite reports whether a transaction has become late since its steps began, so that the run must not commit.
// A client that gives up voids nothing if the run has held its keys all the time, because what that client writes next
// waits for the claims. Otherwise each such client of a crowded node would cost the work of all others.
func (p *sharedProgram) mayUndoLaterWrite(d *detached) bool {
	hasGivenUp := false
	for _, m := range p.txns {
		if m.leaves || !m.isLate() {
			continue
		}
		if hasGivenUp = true; m.hasTimedOut() {
			return true
		}
	}
	return hasGivenUp && !d.hasHeldItsKeys()
}

// runIn runs the transaction as a part of a shared run. If it leaves with effects, the run is void.
func (m *groupedTxn) runIn(t *txn) {
	b, d, j := t.local, t.slow, m.own.job
	invariant.Check(isSameQuorum(b.levels, j.To.Levels), "txn: a shared run changes the mode of a transaction")
	invariant.Check(!j.Cmd.Attempt.Rerun.Hides(), "txn: a retry that hides its first attempt shares a run")
	written, away, after, redos := b.writingSteps, d.awaySteps, len(t.after), len(d.redos)
	m.txn, m.discarded, m.writtenBefore, t.steps, t.job = t, false, written, 0, j
	d.restartOrder()
	j.SetReply(m.own.programs.Run(m, j.To.Levels, j.Cmd.Args, j.Reply()[:0]))
	m.isSpread = m.own.isOpen && d.awaySteps != away
	m.hasEffects = b.writingSteps != written || t.mayPublishTwice()
	if stays := !m.leaves && !m.discarded; stays && m.hasEffects && m.deferred == nil {
		m.signOrLeave()
	}
	if t.err == message.ErrExpiring {
		m.leaves, t.err = true, message.ErrConflict
	}
	if m.leaves || m.discarded {
		t.after, d.redos = t.after[:after], d.redos[:redos]
		if b.writingSteps != written {
			m.leaves, t.err = true, message.ErrConflict
		}
	}
	d.isPartial = d.isPartial || !m.leaves && len(d.redos) == redos
}

// exceedsShare reports whether maxShare has passed since a time.
func (b *branch) exceedsShare(since time.Time) bool {
	return time.Since(since) > maxShare+quorum.RoundTrips*b.roundTrip
}

// putBack leaves the transactions from an index on to the next run.
func (p *sharedProgram) putBack(from int) {
	s := &p.c.groups
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.group.running != p { // the group may have ended
		for _, m := range p.txns[from:] {
			m.leaves = true
		}
		return
	}
	g := p.group
	for g.successor != nil && !g.successor.hasEnded {
		g = g.successor
	}
	p.txns, g.waiting = p.txns[:from], slices.Concat(p.txns[from:], g.waiting)
}

// isLate reports whether the transaction's client, or its node, may have given up.
func (m *groupedTxn) isLate() bool {
	j := m.own.job
	if j.MayWait() {
		return m.signs.IsGivenUp() || m.own.c.node.IsAbandoned(j.Sending)
	}
	return j.IsGivenUp()
}

// hasTimedOut is isLate without the client. The node of that client may have answered it, or begun a retry elsewhere.
func (m *groupedTxn) hasTimedOut() bool {
	j := m.own.job
	return m.signs.IsGivenUp() || m.own.c.node.HasLapsed(j.Sending) || !j.MayWait() && !j.To.Deadline.MayBegin(time.Now())
}

// finish answers the transactions. Those that have had no effect for sure go on by themselves.
func (p *sharedProgram) finish(err error) {
	if p.isAnswered {
		return
	}
	p.isAnswered = true
	p.c.node.Metrics.Gathered.Add(uint64(len(p.txns)))
	for _, m := range p.txns {
		m.signs.Stop()
		t := m.own
		t.job.Excuse(time.Since(m.joined) - p.lost)
		isOver := m.signs.IsGivenUp() || t.job.IsGivenUp() && !p.c.node.HasHandedOver(time.Since(t.job.Cmd.Began))
		switch {
		case !m.leaves && (err == nil || errors.Is(err, op.ErrTimeout)):
			if m.isSpread {
				p.c.node.Metrics.SpreadScripts.Add(1)
			}
			t.finish(err)
		case isOver && errors.Is(err, op.ErrNoQuorum):
			t.finish(op.ErrNoQuorum)
		case isOver && err != message.ErrMoved:
			t.finish(op.ErrContended)
		default:
			t.detach()
		}
	}
}

// Do implements Tx.
func (m *groupedTxn) Do(steps []op.Step) error {
	waitsOften := len(m.slow.remotes) > 0 && m.steps >= fewSteps && m.local.exceedsShare(m.began)
	isLong := m.steps+len(steps) > vary.LoopSteps.Or(inflight.MaxLoopSteps) || waitsOften
	if m.own.isOpen && m.steps > vary.SharedReads.Or(maxSharedReads) && m.local.writingSteps == m.writtenBefore {
		m.own.readsMany = true
	}
	if m.leaves || isLong || m.own.readsMany {
		return m.Detach()
	}
	return m.txn.Do(steps)
}

// Detached implements Tx.
func (m *groupedTxn) Detached() bool { return false }

// Detach implements Tx.
func (m *groupedTxn) Detach() error {
	m.leaves = true
	return errLeaves
}

// Flush implements Tx.
func (m *groupedTxn) Flush(int, bool, func() error) error { return m.Detach() }

// List implements Tx.
func (m *groupedTxn) List(bool, op.TakeSnapshot) (op.Snapshot, error) { return nil, m.Detach() }

// Discard implements Tx.
func (m *groupedTxn) Discard() { m.discarded = true }

// Abort implements Tx. A step that was stopped may have left a part of its effect, so the others run again.
func (m *groupedTxn) Abort() {
	if m.Discard(); m.err == op.ErrUnwanted {
		m.leaves, m.err = true, message.ErrConflict
	}
}

// Continue implements Tx.
func (m *groupedTxn) Continue(op.Pages) (op.Ticket, error) { return op.Ticket{}, m.Detach() }
