package coordinator

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// An entry holds its keys for a round trip, so a busy queue would get one transaction in that time. Instead,
// short strict transactions of one slot that find a key held wait in a line. A goroutine runs all that wait
// as one program, so they share a claim, an entry and their outcome.

// lines has the lines of a node.
type lines struct {
	open   atomic.Int32
	mu     sync.Mutex
	bySlot map[ring.Slot]*line // guarded by mu
}

// line is the transactions that wait for keys of a slot.
type line struct {
	waiting []*member    // guarded by lines.mu
	keys    []ring.Token // guarded by lines.mu: first keys of members; later transactions on them join at once
}

const (
	// maxMembers bounds the transactions that run together, and maxWaiting those that wait in a line.
	maxMembers = 64
	maxWaiting = 16 * maxMembers
	// minPause is the shortest pause between two runs that a timer can keep.
	minPause = 250 * time.Microsecond
)

// errLeaves voids the run of a member that needs a run of its own.
var errLeaves = errors.New("the transaction cannot share a run")

// member is a transaction in a line. It implements Tx for its part of the shared run.
type member struct {
	*txn           // the shared one; nil while the member waits
	own       *txn // answers the client
	pulse     *pulse
	steps     int
	discarded bool
	leaves    bool
}

// isLinedUp reports whether other transactions with the same first key are in a line.
func (t *txn) isLinedUp() bool {
	s, token := &t.c.journals.lines, t.w.key.Token
	if s.open.Load() == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.bySlot[token.Slot()]
	return l != nil && slices.Contains(l.keys, token)
}

// mayLineUp reports whether a transaction is strict, small, and declares keys of one slot.
func (t *txn) mayLineUp() bool {
	w := t.w
	isStrict := t.routed && !w.isAlone() && t.c.makesStrict(w.v, w.part, w.levels)
	if !isStrict || w.Size() > maxKept || !t.c.usesJournals() {
		return false
	}
	oneSlot := true
	t.programs.Keys(w.args, func(_ uint8, key []byte) { oneSlot = oneSlot && ring.SlotOf(key) == w.key.Token.Slot() })
	return oneSlot
}

// lineUp lets a transaction wait in the line of its slot. It returns false if it cannot.
func (t *txn) lineUp() bool {
	if !t.mayLineUp() {
		return false
	}
	c, w, s := t.c, t.w, &t.c.journals.lines
	w.Keep()
	slot := w.key.Token.Slot()
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.bySlot[slot]
	if l == nil {
		l = new(line)
		if !c.spawn(0, func() { c.runLine(slot, l) }) {
			return false
		}
		s.bySlot[slot] = l
		s.open.Add(1)
		c.txns.open.Add(1)
	}
	if len(l.waiting) == maxWaiting {
		return false
	}
	if len(l.keys) < maxMembers && !slices.Contains(l.keys, w.key.Token) {
		l.keys = append(l.keys, w.key.Token)
	}
	m := &member{own: t}
	if w.req == nil {
		m.pulse = c.startPulse(w.origin, w.originID, w.deadline)
	}
	t.dropRest()
	t.after, t.discarded, l.waiting = nil, false, append(l.waiting, m)
	return true
}

// runLine runs the members of a line until none waits.
func (c *Coordinator) runLine(slot ring.Slot, l *line) {
	shared := c.txns.pool.Get().(*txn)
	for first := c.firstOf(slot, l); first != nil; first = c.firstOf(slot, l) {
		p := &sharedProgram{c: c, line: l, first: first.w}
		began := time.Now()
		p.finish(p.commit(shared))
		c.o.EndTurn()
		// Clients answer a reply with their next transaction, which would just miss the next run.
		if pause := min(time.Since(began), c.view.Load().roundTrip()) / 8; pause >= minPause {
			time.Sleep(pause)
		}
	}
	if !shared.local.large {
		c.txns.pool.Put(shared)
	}
	c.txns.open.Add(-1)
}

// firstOf returns the first transaction of a line. If there is none, it ends the line.
func (c *Coordinator) firstOf(slot ring.Slot, l *line) *txn {
	s := &c.journals.lines
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(l.waiting) > 0 {
		return l.waiting[0].own
	}
	delete(s.bySlot, slot)
	s.open.Add(-1)
	return nil
}

// sharedProgram runs members one after the other. It implements Programs.
type sharedProgram struct {
	c       *Coordinator
	line    *line
	first   *writeOp
	members []*member
}

// commit runs the program like a detached transaction. Its members keep half of their time, in case they have
// to run by themselves.
func (p *sharedProgram) commit(t *txn) error {
	w := p.c.getWrite(p.first.v, p.first.key, op.Transaction, nil, p.first.levels)
	defer p.c.putWrite(w)
	w.levels.Timeout /= 2
	w.req, w.began = new(op.Request), time.Now()
	w.deadline = w.began.Add(w.levels.Timeout)
	t.w, t.routed, t.programs, t.slow = w, true, p, &detached{txn: t, lease: commitLease}
	err := t.slow.runAll()
	for _, fn := range t.after {
		if err == nil {
			fn()
		}
	}
	t.w, t.slow, t.after = nil, nil, nil
	return err
}

// Keys implements Programs. It takes the members from the line.
func (p *sharedProgram) Keys(_ [][]byte, fn func(db uint8, key []byte)) (open, readOnly bool) {
	s, l := &p.c.journals.lines, p.line
	s.mu.Lock()
	n := 1
	for n < min(len(l.waiting), maxMembers) && p.fits(l.waiting[n].own.w) {
		n++
	}
	p.members, l.waiting = l.waiting[:n:n], l.waiting[n:]
	s.mu.Unlock()
	for _, m := range p.members {
		m.own.programs.Keys(m.own.w.args, fn)
	}
	return false, false // a member that would run for long leaves
}

func (p *sharedProgram) fits(w *writeOp) bool {
	return w.v == p.first.v && w.levels.W == p.first.levels.W
}

// Run implements Programs. Each member keeps its own reply and events.
func (p *sharedProgram) Run(tx op.Tx, _ op.Levels, _ [][]byte, out []byte) []byte {
	t := tx.(*txn)
	b, w := t.local, t.w
	defer func() { t.w = w }()
	b.gathered = true
	for _, m := range p.members {
		if m.leaves = m.leaves || !t.slow.isStrict || m.isLate(); m.leaves {
			continue
		}
		effects, after := b.effects, len(t.after)
		m.txn, m.steps, m.discarded, t.w = t, 0, false, m.own.w
		t.w.call.Out = m.own.programs.Run(m, t.w.levels, t.w.args, t.w.call.Out[:0])
		if m.leaves || m.discarded {
			t.after = t.after[:after]
			if b.effects != effects {
				m.leaves, t.err = true, errConflict
			}
		}
		if t.err != nil {
			break
		}
	}
	return out
}

// isLate reports whether the member's client, or its node, may have given up.
func (m *member) isLate() bool {
	w := m.own.w
	if w.req != nil {
		return w.c.isAbandoned(w.sending)
	}
	return w.isGivenUp()
}

// finish answers the members. Those that have had no effect for sure go on by themselves.
func (p *sharedProgram) finish(err error) {
	p.c.Metrics.Gathered.Add(uint64(len(p.members)))
	for _, m := range p.members {
		if m.pulse != nil {
			m.pulse.stop()
		}
		switch t := m.own; {
		case !m.leaves && (err == nil || errors.Is(err, op.ErrTimeout)):
			t.finish(err)
		case m.isLate() && !p.c.hasHandedOver(time.Since(t.w.began)):
			t.finish(op.ErrContended)
		default:
			t.detach()
		}
	}
}

// Do implements Tx.
func (m *member) Do(steps []op.Step) error {
	slot := m.own.w.key.Token.Slot()
	isElsewhere := func(s op.Step) bool { return ring.SlotOf(s.Key) != slot }
	if m.steps += len(steps); m.leaves || m.steps > maxInlineSteps || slices.ContainsFunc(steps, isElsewhere) {
		return m.Detach()
	}
	return m.txn.Do(steps)
}

// Detached implements Tx.
func (m *member) Detached() bool { return false }

// Detach implements Tx.
func (m *member) Detach() error {
	m.leaves = true
	return errLeaves
}

// Flush implements Tx.
func (m *member) Flush(int, bool, func() error) error { return m.Detach() }

// Discard implements Tx.
func (m *member) Discard() { m.discarded = true }

// Redo implements Tx. The journal needs none.
func (m *member) Redo(op.Step) {}

// Continue implements Tx.
func (m *member) Continue(op.Pages) (op.Ticket, error) { return op.Ticket{}, m.Detach() }
