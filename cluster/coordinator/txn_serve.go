package coordinator

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// branchIdle is how long a branch keeps its working copies without a request. Its claim ends much
// earlier, so it holds only memory.
const branchIdle = time.Minute

// branchID names a branch of a transaction that runs at another node.
type branchID struct {
	from ring.NodeID
	name uint64
}

// served is such a branch. A goroutine of its own takes its requests.
type served struct {
	*branch
	id       branchID
	replyTo  uint64
	requests chan branchRequest // the other node sends one at a time
	stop     context.CancelFunc
	voting   atomic.Bool // see bar
}

type branchRequest struct {
	method  uint8
	sole    bool
	number  uint64
	sending sending
	arrived time.Time
	payload fields
}

// acceptBranch passes a request to its branch.
func (c *Coordinator) acceptBranch(v *view, from ring.NodeID, m *wire.Message) {
	switch m.Method {
	case branchSnapshot:
		c.acceptSnapshot(v, from, m)
		return
	case branchJournal, branchForgetRun:
		c.acceptJournal(v, from, m)
		return
	}
	body, id := fields{rest: m.Body}, branchID{from, m.Digest}
	number, lease := body.number(), min(time.Duration(body.number())*time.Microsecond, commitLease)
	trust := body.number()
	if !m.Lasting {
		body.rest = bytes.Clone(body.rest)
	}
	c.txns.mu.Lock()
	s := c.txns.served[id]
	c.txns.mu.Unlock()
	switch {
	case m.Method == branchRelease:
		if s != nil {
			s.stop()
		}
		return
	case s != nil:
	case number != 1 || lease <= 0:
		c.reject(from, m, wire.Failed, errConflict.Error())
		return
	case v.leaving:
		_ = c.send(from, v, &wire.Message{Kind: wire.WriteReply, ID: m.ID, Status: statusOf(errMoved), Body: []byte(errMoved.Error())})
		return
	default:
		if s = c.openBranch(v, id, m, lease, trust == trustAnyCopy); s == nil {
			c.reject(from, m, wire.Overloaded, "")
			return
		}
	}
	now := time.Now()
	sending, _ := c.sendingOf(c.peerIn(v, from), m, now, 0)
	select {
	case s.requests <- branchRequest{m.Method, trust == trustLeader, number, sending, now, body}:
	default:
		s.stop()
	}
}

// openBranch starts a branch. It returns nil if this node is overloaded.
func (c *Coordinator) openBranch(v *view, id branchID, m *wire.Message, lease time.Duration, anyCopy bool) *served {
	ctx, stop := context.WithCancel(c.txns.ctx)
	s := &served{branch: newBranch(c), id: id, replyTo: m.ID, requests: make(chan branchRequest, 1), stop: stop}
	levels, _ := c.levels(levelsOf(m), true)
	s.begin(v, levels, ring.NodeID(m.Origin), time.Now(), lease)
	s.anyCopy = anyCopy
	c.txns.open.Add(1)
	c.txns.mu.Lock()
	c.txns.served[id] = s
	c.txns.mu.Unlock()
	if c.crowded() && !c.spares(len(m.Body)) || !c.spawn(0, func() { s.serve(ctx) }) {
		s.close()
		return nil
	}
	return s
}

// dropBranches ends the branches of a node whose connection broke.
func (c *Coordinator) dropBranches(node ring.NodeID) {
	c.txns.mu.Lock()
	defer c.txns.mu.Unlock()
	for id, s := range c.txns.served {
		if id.from == node {
			s.stop()
		}
	}
}

func (s *served) close() {
	s.stop()
	s.end()
	s.releaseChanges(allRounds)
	s.c.txns.mu.Lock()
	defer s.c.txns.mu.Unlock()
	delete(s.c.txns.served, s.id)
	s.c.txns.open.Add(-1)
}

// serve answers requests until the branch ends.
func (s *served) serve(ctx context.Context) {
	defer s.close()
	idle := time.NewTimer(branchIdle)
	defer idle.Stop()
	for {
		select {
		case r := <-s.requests:
			pulse := s.c.startPulse(s.id.from, s.replyTo, r.arrived.Add(s.levels.Timeout))
			results, err := s.handle(&r)
			pulse.stop()
			if s.reply(&r, results, err); err != nil || endsBranch(r.method) {
				return
			}
			s.c.o.EndTurn()
			if s.held { // later changes of the keys wait for these
				idle.Reset(s.timeout())
			} else {
				idle.Reset(branchIdle)
			}
		case <-idle.C:
			return
		case <-ctx.Done():
			if len(s.requests) == 0 { // a commit that has arrived counts, as it does at other nodes
				return
			}
		}
	}
}

func (s *served) handle(r *branchRequest) (results []byte, err error) {
	switch r.method {
	case branchClaim:
		var tokens []ring.Token
		for r.payload.more() {
			tokens = append(tokens, ring.Token(r.payload.word()))
		}
		if r.number == 1 && !r.payload.bad {
			return nil, s.claim.await(tokens, s.timeout())
		}
	case branchRun:
		s.sole = r.sole
		return s.runSteps(&r.payload)
	case branchForget:
		return nil, s.forget(int(r.payload.number()) - 1)
	case branchRenew:
		return nil, s.renew()
	case branchReport:
		s.report(int(r.payload.number()))
		return nil, nil
	case branchVote:
		s.sending = r.sending
		return nil, s.voteFor(&r.payload)
	case branchCommit, branchCommitHeld, branchCommitAlone:
		s.held = r.method == branchCommitHeld
		if s.c.Uptime()-time.Duration(r.sending.at) > s.timeout() {
			return nil, errExpired
		}
		s.sending = r.sending
		s.writer = Writer{Node: s.client, Client: r.payload.number(), Request: r.payload.number()}
		if s.moves = r.payload.more(); s.moves {
			s.source = ring.Token(r.payload.word())
		}
		switch {
		case r.method == branchCommitAlone:
			return nil, s.commitWhole()
		case s.phase == voted:
			return nil, s.await(s.apply)
		case s.commitsInOrder():
			return nil, s.commitInOrder()
		}
		return nil, s.commit(nil, !r.sole)
	}
	return nil, wire.ErrMalformed
}

func (s *served) runSteps(payload *fields) (results []byte, err error) {
	var steps []*op.Step
	for payload.more() {
		steps = append(steps, payload.step(s.c.o.Ops))
	}
	if payload.bad {
		return nil, wire.ErrMalformed
	}
	if err := s.runClaimed(steps); err != nil {
		return nil, err
	}
	for _, step := range steps {
		if results = appendString(appendBool(results, step.Found), step.Out); len(results) > op.MaxTxnBytes {
			return nil, op.ErrTxnTooLarge
		}
	}
	return results, s.refusal()
}

func (s *served) reply(r *branchRequest, results []byte, err error) {
	m := &wire.Message{Kind: wire.WriteReply, ID: s.replyTo, Status: statusOf(err)}
	if err != nil {
		if m.Body = []byte(err.Error()); err == errRefused {
			m.Flags = wire.Refuses
		}
	} else {
		lasts := time.Since(r.arrived) + s.claim.left()
		m.Body = appendNumber(appendNumber(nil, int(r.number)), int(lasts/time.Microsecond))
		if m.Body = appendBool(m.Body, s.wrote); s.wroteStrict {
			m.Body[len(m.Body)-1]++
		}
		m.Body = append(m.Body, results...)
	}
	// When it cannot be sent the connection is gone, and the other node knows.
	_ = s.c.send(s.id.from, s.c.view.Load(), m)
}
