package txn

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/progress"
	"kvstore/cluster/coordinator/writes"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/storage/vary"
)

// An entry of a journal holds its keys for a round trip, and a transaction on several nodes for more. So a busy queue
// would get one transaction in that time. Instead they wait in a group; see planStart. A goroutine runs all that wait
// as one program, so they share their claims, their messages and their outcome.
//
// A run begins when the last one is acknowledged. So its keys are mostly free and the local replicas current, and
// it need not claim the keys of other nodes in advance.

// groupCommits has the groups of a node.
type groupCommits struct {
	open   atomic.Int32
	mu     sync.Mutex
	byName map[groupName]*groupCommit // guarded by mu

	// unacked counts the transactions on several keys that have run at once and wait for replicas, by a hash of their first key.
	unacked [4096]atomic.Int32
}

// groupName says which transactions wait together.
type groupName struct {
	slot   ring.Slot // of their first keys
	routed bool      // else they stay at the node of their clients
}

// groupCommit is the transactions that wait for keys of a slot.
type groupCommit struct {
	name    groupName
	running *sharedProgram // guarded by groupCommits.mu: the run for which the next one waits
	waiting []*groupedTxn  // guarded by groupCommits.mu
	keys    []ring.Token   // guarded by groupCommits.mu: first keys of transactions; later transactions on them join at once
}

const (
	// maxGrouped bounds the transactions that run together, and maxWaiting those that wait in a group.
	maxGrouped = 64
	maxWaiting = 16 * maxGrouped
	// minPause is the shortest pause between two runs that a timer can keep.
	minPause = 250 * time.Microsecond
	// distant is the round trip above which a run waits for the acknowledgements of the last only if its keys do.
	distant = 2 * time.Millisecond
	// maxShare is the time after which a transaction leaves a run, and after which the run takes no further one.
	maxShare = writes.ScriptLease / 2
)

// errLeaves voids the run of a transaction that needs a run of its own. From a step with long work it ends the
// shared run, whose transactions then go on by themselves.
var errLeaves = op.Internal("the transaction cannot share a run")

// groupedTxn is a transaction in a group. It implements Tx for its part of the shared run.
type groupedTxn struct {
	*txn                        // the shared one; nil while the transaction waits
	own           *txn          // answers the client
	signs         *progress.Run // nil for a client of this node
	joined        time.Time
	began         time.Time // of its part of the run
	writtenBefore int       // branch.writingSteps at that time
	isSpread      bool      // it is a script, and has had steps at other nodes
	discarded     bool
	leaves        bool
}

// busyFrom is the number of unacknowledged transactions from which those behind them gain by sharing their
// records and messages, although they could run at once.
const busyFrom = 4

func (s *groupCommits) unackedOf(t ring.Token) *atomic.Int32 {
	return &s.unacked[uint64(t)%uint64(len(s.unacked))]
}

// isBusy reports whether transactions with a first key are in a group, or should be.
func (s *groupCommits) isBusy(token ring.Token) bool {
	if int(s.unackedOf(token).Load()) >= vary.BusyKey.Or(busyFrom) {
		return true
	}
	if s.open.Load() == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.byName[groupName{token.Slot(), true}]
	return g != nil && slices.Contains(g.keys, token)
}

// joinGroup lets a transaction wait in the group of its slot. It returns false if it cannot.
func (t *txn) joinGroup() bool {
	c, j, s := t.c, t.job, &t.c.groups
	j.Keep()
	name := groupName{t.token.Slot(), t.routed}
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.byName[name]
	if g == nil {
		g = &groupCommit{name: name}
		if !c.startGroup(g) {
			return false
		}
		s.byName[name] = g
		s.open.Add(1)
	}
	if len(g.waiting) == maxWaiting {
		return false
	}
	if len(g.keys) < maxGrouped && !slices.Contains(g.keys, t.token) {
		g.keys = append(g.keys, t.token)
	}
	m := &groupedTxn{own: t, joined: time.Now()}
	if !j.HasLocalClient() {
		m.signs = c.node.Progress.Keep(j.Sender(), j.To.Deadline)
	}
	t.dropRest()
	t.after, t.discarded, g.waiting = nil, false, append(g.waiting, m)
	return true
}

// runGroup runs the transactions of a group until none waits, or another goroutine has taken over.
func (c *Coordinator) runGroup(g *groupCommit) {
	shared := c.pool.Get().(*txn)
	for p := c.nextRun(g, nil); p != nil; p = c.nextRun(g, p) {
		roundTrip := c.node.View().RoundTripAt(p.first.To.Levels.W)
		overdue := time.AfterFunc(writes.CommitLease+quorum.RoundTrips*roundTrip, p.giveWay)
		p.commit(shared)
		overdue.Stop()
		c.node.Options.EndTurn()
		// Clients answer a reply with their next transaction, which would just miss the next run.
		if pause := min(time.Since(p.began), roundTrip) / 8; pause >= minPause {
			time.Sleep(pause)
		}
	}
	if !shared.local.large {
		c.pool.Put(shared)
	}
	c.open.Add(-1)
}

// startGroup gives a group a goroutine, if the node has room for one.
func (c *Coordinator) startGroup(g *groupCommit) bool {
	c.open.Add(1)
	started := c.node.Tasks.Go(0, func() { c.runGroup(g) })
	if !started {
		c.open.Add(-1)
	}
	return started
}

// nextRun takes the transactions for the run after last from a group. If there are none, it ends the group.
func (c *Coordinator) nextRun(g *groupCommit, last *sharedProgram) *sharedProgram {
	s := &c.groups
	s.mu.Lock()
	defer s.mu.Unlock()
	if g.running != last {
		return nil
	}
	if len(g.waiting) == 0 {
		g.running = nil
		delete(s.byName, g.name)
		s.open.Add(-1)
		return nil
	}
	p, n := &sharedProgram{c: c, group: g, first: g.waiting[0].own.job, began: time.Now()}, 1
	for n < min(len(g.waiting), vary.Grouped.Or(maxGrouped)) && p.fits(g.waiting[n].own.job) {
		n++
	}
	p.txns, g.waiting, g.running = g.waiting[:n:n], g.waiting[n:], p
	return p
}

// giveWay lets the next run begin beside this one, which may be waiting for a dead or distant node.
func (p *sharedProgram) giveWay() {
	s := &p.c.groups
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.group.running == p && p.c.startGroup(p.group) {
		p.group.running = nil
	}
}

// sharedProgram runs transactions one after the other. It implements Programs.
type sharedProgram struct {
	c     *Coordinator
	group *groupCommit
	first *writes.Job
	txns  []*groupedTxn
	began time.Time
	lost  time.Duration // to a failure
}

// commit runs the program like a detached transaction, and has its transactions answered. They keep half of their
// time, in case they have to run by themselves.
func (p *sharedProgram) commit(t *txn) {
	j := p.first.ForGroup()
	t.job, t.routed, t.programs, t.slow = j, p.group.name.routed, p, &detached{txn: t, boldness: guessFree}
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
	return j.To.View == p.first.To.View && isSameQuorum(j.To.Levels, p.first.To.Levels)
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
	// One transaction must not change the mode of the others, or cost them their journal.
	isAsAsked := isSameQuorum(j.To.Levels, p.first.To.Levels) && !d.direct
	for i, m := range p.txns {
		if m.began = time.Now(); i > 0 && b.exceedsShare(began) {
			p.putBack(i)
			break
		}
		if m.leaves = m.leaves || !isAsAsked || m.isLate(); m.leaves {
			continue
		}
		if m.runIn(t); t.err != nil {
			break
		}
	}
	d.settleGuesses()
	if t.err == nil && slices.ContainsFunc(p.txns, func(m *groupedTxn) bool { return !m.leaves && m.isLate() }) {
		t.err = message.ErrConflict
	}
	if holdsBriefly := len(d.remotes) == 0 && !d.isStrict; holdsBriefly && b.roundTrip > distant {
		p.giveWay()
	}
	return out
}

// runIn runs the transaction as a part of a shared run. If it leaves with effects, the run is void.
func (m *groupedTxn) runIn(t *txn) {
	b, d, j := t.local, t.slow, m.own.job
	written, away, after, redos := b.writingSteps, d.awaySteps, len(t.after), len(d.redos)
	m.txn, m.discarded, m.writtenBefore, t.steps, t.job = t, false, written, 0, j
	d.restartOrder()
	j.SetReply(m.own.programs.Run(m, j.To.Levels, j.Cmd.Args, j.Reply()[:0]))
	m.isSpread = m.own.isOpen && d.awaySteps != away
	if hasEffects := b.writingSteps != written || t.mayPublishTwice(); hasEffects && !m.leaves && !m.discarded {
		m.signOrLeave()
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
	p.txns, p.group.waiting = p.txns[:from], slices.Concat(p.txns[from:], p.group.waiting)
}

// isLate reports whether the transaction's client, or its node, may have given up.
func (m *groupedTxn) isLate() bool {
	j := m.own.job
	if j.MayWait() {
		return m.signs.IsGivenUp() || m.own.c.node.IsAbandoned(j.Sending)
	}
	return j.IsGivenUp()
}

// finish answers the transactions. Those that have had no effect for sure go on by themselves.
func (p *sharedProgram) finish(err error) {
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
	isLong := m.steps+len(steps) > vary.LoopSteps.Or(maxInlineSteps) || len(m.slow.remotes) > 0 && m.local.exceedsShare(m.began)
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
