package txn

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/writes"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// An entry holds its keys for a round trip, so a busy queue would get one transaction in that time. Instead,
// short strict transactions of one slot that find a key held wait in a group. A goroutine runs all that wait
// as one program, so they share a claim, an entry and their outcome.

// groupCommits has the groups of a node.
type groupCommits struct {
	open   atomic.Int32
	mu     sync.Mutex
	bySlot map[ring.Slot]*groupCommit // guarded by mu
}

// groupCommit is the transactions that wait for keys of a slot.
type groupCommit struct {
	waiting []*groupedTxn // guarded by groupCommits.mu
	keys    []ring.Token  // guarded by groupCommits.mu: first keys of transactions; later transactions on them join at once
}

const (
	// maxGrouped bounds the transactions that run together, and maxWaiting those that wait in a group.
	maxGrouped = 64
	maxWaiting = 16 * maxGrouped
	// minPause is the shortest pause between two runs that a timer can keep.
	minPause = 250 * time.Microsecond
)

// errLeaves voids the run of a transaction that needs a run of its own.
var errLeaves = errors.New("the transaction cannot share a run")

// groupedTxn is a transaction in a group. It implements Tx for its part of the shared run.
type groupedTxn struct {
	*txn           // the shared one; nil while the transaction waits
	own       *txn // answers the client
	keepalive *keepalive
	steps     int
	discarded bool
	leaves    bool
}

// hasGroup reports whether other transactions with the same first key are in a group.
func (t *txn) hasGroup() bool {
	s, token := &t.c.journals.groups, t.job.To.Key.Token
	if s.open.Load() == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.bySlot[token.Slot()]
	return g != nil && slices.Contains(g.keys, token)
}

// mayJoinGroup reports whether a transaction is strict, small, and declares keys of one slot.
func (t *txn) mayJoinGroup() bool {
	j := t.job
	isStrict := t.routed && !j.To.IsAlone() && t.c.node.MakesStrict(j.To.View, j.To.Partition, j.To.Levels)
	if !isStrict || j.Size() > inflight.MaxKept || !t.c.usesJournals() {
		return false
	}
	oneSlot := true
	t.programs.Keys(j.Cmd.Args, func(_ uint8, key []byte) { oneSlot = oneSlot && ring.SlotOf(key) == j.To.Key.Token.Slot() })
	return oneSlot
}

// joinGroup lets a transaction wait in the group of its slot. It returns false if it cannot.
func (t *txn) joinGroup() bool {
	if !t.mayJoinGroup() {
		return false
	}
	c, j, s := t.c, t.job, &t.c.journals.groups
	j.Keep()
	slot := j.To.Key.Token.Slot()
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.bySlot[slot]
	if g == nil {
		g = new(groupCommit)
		if !c.node.Tasks.Go(0, func() { c.runGroup(slot, g) }) {
			return false
		}
		s.bySlot[slot] = g
		s.open.Add(1)
		c.open.Add(1)
	}
	if len(g.waiting) == maxWaiting {
		return false
	}
	if len(g.keys) < maxGrouped && !slices.Contains(g.keys, j.To.Key.Token) {
		g.keys = append(g.keys, j.To.Key.Token)
	}
	m := &groupedTxn{own: t}
	if !j.HasLocalClient() {
		m.keepalive = c.startKeepalive(j.To.Origin, j.To.OriginID, j.To.Deadline)
	}
	t.dropRest()
	t.after, t.discarded, g.waiting = nil, false, append(g.waiting, m)
	return true
}

// runGroup runs the transactions of a group until none waits.
func (c *Coordinator) runGroup(slot ring.Slot, g *groupCommit) {
	shared := c.pool.Get().(*txn)
	for first := c.firstOf(slot, g); first != nil; first = c.firstOf(slot, g) {
		p := &sharedProgram{c: c, group: g, first: first.job}
		began := time.Now()
		p.finish(p.commit(shared))
		c.node.Options.EndTurn()
		// Clients answer a reply with their next transaction, which would just miss the next run.
		if pause := min(time.Since(began), c.node.View().RoundTrip()) / 8; pause >= minPause {
			time.Sleep(pause)
		}
	}
	if !shared.local.large {
		c.pool.Put(shared)
	}
	c.open.Add(-1)
}

// firstOf returns the first transaction of a group. If there is none, it ends the group.
func (c *Coordinator) firstOf(slot ring.Slot, g *groupCommit) *txn {
	s := &c.journals.groups
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(g.waiting) > 0 {
		return g.waiting[0].own
	}
	delete(s.bySlot, slot)
	s.open.Add(-1)
	return nil
}

// sharedProgram runs transactions one after the other. It implements Programs.
type sharedProgram struct {
	c     *Coordinator
	group *groupCommit
	first *writes.Job
	txns  []*groupedTxn
}

// commit runs the program like a detached transaction. Those in it keep half of their time, in case they have
// to run by themselves.
func (p *sharedProgram) commit(t *txn) error {
	j := p.first.ForGroup()
	defer j.Release()
	t.job, t.routed, t.programs, t.slow = j, true, p, &detached{txn: t, lease: writes.CommitLease}
	err := t.slow.runAll()
	for _, fn := range t.after {
		if err == nil {
			fn()
		}
	}
	t.job, t.slow, t.after = nil, nil, nil
	return err
}

// Keys implements Programs. It takes the transactions from the group.
func (p *sharedProgram) Keys(_ [][]byte, fn func(db uint8, key []byte)) (open, readOnly bool) {
	s, g := &p.c.journals.groups, p.group
	s.mu.Lock()
	n := 1
	for n < min(len(g.waiting), maxGrouped) && p.fits(g.waiting[n].own.job) {
		n++
	}
	p.txns, g.waiting = g.waiting[:n:n], g.waiting[n:]
	s.mu.Unlock()
	for _, m := range p.txns {
		m.own.programs.Keys(m.own.job.Cmd.Args, fn)
	}
	return false, false // a transaction that would run for long leaves
}

func (p *sharedProgram) fits(j *writes.Job) bool {
	return j.To.View == p.first.To.View && j.To.Levels.W == p.first.To.Levels.W
}

// Run implements Programs. Each transaction keeps its own reply and events.
func (p *sharedProgram) Run(tx op.Tx, _ op.Levels, _ [][]byte, out []byte) []byte {
	t := tx.(*txn)
	b, j := t.local, t.job
	defer func() { t.job = j }()
	b.runs = groupOfTxns
	for _, m := range p.txns {
		if m.leaves = m.leaves || !t.slow.isStrict || m.isLate(); m.leaves {
			continue
		}
		written, after := b.writingSteps, len(t.after)
		m.txn, m.steps, m.discarded, t.job = t, 0, false, m.own.job
		t.job.SetReply(m.own.programs.Run(m, t.job.To.Levels, t.job.Cmd.Args, t.job.Reply()[:0]))
		if m.leaves || m.discarded {
			t.after = t.after[:after]
			if b.writingSteps != written {
				m.leaves, t.err = true, message.ErrConflict
			}
		}
		if t.err != nil {
			break
		}
	}
	return out
}

// isLate reports whether the transaction's client, or its node, may have given up.
func (m *groupedTxn) isLate() bool {
	j := m.own.job
	if j.HasLocalClient() {
		return m.own.c.node.IsAbandoned(j.Sending)
	}
	return j.IsGivenUp()
}

// finish answers the transactions. Those that have had no effect for sure go on by themselves.
func (p *sharedProgram) finish(err error) {
	p.c.node.Metrics.Gathered.Add(uint64(len(p.txns)))
	for _, m := range p.txns {
		if m.keepalive != nil {
			m.keepalive.stop()
		}
		switch t := m.own; {
		case !m.leaves && (err == nil || errors.Is(err, op.ErrTimeout)):
			t.finish(err)
		case m.isLate() && !p.c.node.HasHandedOver(time.Since(t.job.Cmd.Began)):
			t.finish(op.ErrContended)
		default:
			t.detach()
		}
	}
}

// Do implements Tx.
func (m *groupedTxn) Do(steps []op.Step) error {
	slot := m.own.job.To.Key.Token.Slot()
	isElsewhere := func(s op.Step) bool { return ring.SlotOf(s.Key) != slot }
	if m.steps += len(steps); m.leaves || m.steps > maxInlineSteps || slices.ContainsFunc(steps, isElsewhere) {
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

// Redo implements Tx. The journal needs none.
func (m *groupedTxn) Redo(op.Step) {}

// Continue implements Tx.
func (m *groupedTxn) Continue(op.Pages) (op.Ticket, error) { return op.Ticket{}, m.Detach() }
