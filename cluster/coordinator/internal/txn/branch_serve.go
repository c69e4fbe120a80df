package txn

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/progress"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/pieces"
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
	isWanted atomic.Bool // it was prolonged since it was last idle
	prolong  func()      // its first claim
}

type branchRequest struct {
	method  uint8
	trust   trust
	number  uint64
	sending nodestate.Sending
	arrived time.Time
	payload codec.Reader
	flags   wire.Flags
}

// AcceptBranch passes a request to its branch.
func (c *Coordinator) AcceptBranch(v *quorum.View, from ring.NodeID, m *wire.Message) {
	if m.Method == branchJournal || m.Method == branchForgetRun || m.Method == branchFlushed {
		c.acceptJournal(v, from, m)
		return
	}
	if m.Method == branchWorking {
		c.hearOfWork(m.Body)
		return
	}
	body, id := codec.NewReader(m.Body), branchID{from, m.Digest}
	number, lease := body.Uvarint(), min(time.Duration(body.Uvarint())*time.Microsecond, writes.CommitLease)
	trusts := trust(body.Uvarint())
	if !m.Lasting {
		body = codec.NewReader(bytes.Clone(body.Rest()))
	}
	c.servedMu.Lock()
	s := c.served[id]
	c.servedMu.Unlock()
	switch {
	case m.Method == branchRelease:
		if s != nil {
			s.stop()
		}
		return
	case m.Method == branchLeavePlace:
		c.leavePlace(id)
		return
	case m.Method == branchProlong:
		if s != nil {
			s.prolong()
			s.isWanted.Store(true)
		}
		return
	case s != nil:
	case number != 1 || lease <= 0:
		c.node.Reject(from, m, wire.Failed, message.ErrConflict.Error())
		return
	case v.Leaving:
		_ = c.node.Send(from, v, &wire.Message{Kind: wire.WriteReply, ID: m.ID, Status: message.StatusOf(message.ErrMoved), Body: []byte(message.ErrMoved.Error())})
		return
	default:
		if s = c.openBranch(v, id, m, lease); s == nil {
			c.node.Reject(from, m, wire.Overloaded, "")
			return
		}
	}
	now := time.Now()
	sending, _ := c.node.SendingOf(c.node.PeerIn(v, from), m, now, 0)
	select {
	case s.requests <- branchRequest{m.Method, trusts, number, sending, now, body, m.Flags}:
	default:
		s.stop()
	}
}

// openBranch starts a branch. It returns nil if this node is overloaded.
func (c *Coordinator) openBranch(v *quorum.View, id branchID, m *wire.Message, lease time.Duration) *served {
	ctx, stop := context.WithCancel(c.node.Tasks.Context())
	s := &served{branch: c.branches.Get().(*branch), id: id, replyTo: m.ID, requests: make(chan branchRequest, 1), stop: stop}
	levels, _ := c.node.LevelsAndTimeout(nodestate.LevelsOf(m), true)
	s.begin(v, levels, ring.NodeID(m.Origin), time.Now(), lease)
	s.prolong, s.isShared = s.claim.Prolong, m.Flags&wire.Shared != 0
	c.open.Add(1)
	c.servedMu.Lock()
	c.served[id] = s
	c.servedMu.Unlock()
	if c.node.IsCrowded() || !c.node.Tasks.Go(0, func() { s.serve(ctx) }) {
		s.close()
		return nil
	}
	return s
}

// DropBranches ends the branches of a node whose connection broke.
func (c *Coordinator) DropBranches(node ring.NodeID) {
	c.journals.watch.losses.Add(1)
	c.servedMu.Lock()
	defer c.servedMu.Unlock()
	for id := range c.places {
		if id.from == node {
			c.leavePlaceLocked(id)
		}
	}
	for id, s := range c.served {
		if id.from == node {
			s.stop()
		}
	}
}

func (s *served) close() {
	s.stop()
	s.end()
	s.releaseChanges(allWaves)
	s.c.servedMu.Lock()
	defer s.c.servedMu.Unlock()
	delete(s.c.served, s.id)
	if s.c.open.Add(-1); !s.large {
		s.c.branches.Put(s.branch)
	}
}

// serve answers requests until the branch ends.
func (s *served) serve(ctx context.Context) {
	defer s.close()
	idle := time.NewTimer(branchIdle)
	defer idle.Stop()
	for {
		select {
		case r := <-s.requests:
			signs := s.c.node.Progress.Keep(progress.Sender{Node: s.id.from, ID: s.replyTo}, s.c.node.Deadline(r.arrived, s.levels.Timeout, 0))
			results, err := s.handle(&r)
			signs.Stop()
			if s.reply(&r, results, err); err != nil || endsBranch(r.method) || r.method == branchAbort {
				return
			}
			s.c.node.Options.EndTurn()
			if s.reporting == whenTold { // later changes of the keys wait for these
				idle.Reset(s.timeout())
			} else {
				idle.Reset(branchIdle)
			}
		case <-idle.C:
			if !s.isWanted.Swap(false) || s.reporting == whenTold {
				return
			}
			idle.Reset(branchIdle) // another branch of the run has long work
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
		for r.payload.More() {
			tokens = append(tokens, ring.Token(r.payload.LittleUint64()))
		}
		if r.number == 1 && !r.payload.Failed() {
			return nil, s.awaitKeys(tokens)
		}
	case branchRun, branchRunTagged:
		s.trust = r.trust
		return s.runSteps(&r.payload, r.method == branchRunTagged)
	case branchRunAt:
		s.trust = r.trust
		s.takeInstant(r)
		return s.runSteps(&r.payload, r.payload.Uvarint() == branchRunTagged)
	case branchForget:
		return nil, s.forget(int(r.payload.Uvarint()) - 1)
	case branchRenew:
		return nil, s.renew()
	case branchAbort:
		return nil, s.c.await(s.awaitSeen)
	case branchTakePlace:
		s.takePlace()
		return nil, nil
	case branchReport:
		s.report(int(r.payload.Uvarint()))
		return nil, nil
	case branchVote:
		if !s.beginsCommit(r) {
			return nil, message.ErrConflict
		}
		s.sending, s.rider = r.sending, s.riderOf(r)
		return nil, s.voteFor(&r.payload)
	case branchCommit, branchCommitHeld, branchCommitAlone:
		if r.method == branchCommitHeld {
			s.reporting = whenTold
		}
		if s.c.node.Uptime()-time.Duration(r.sending.At) > s.timeout() {
			return nil, message.ErrExpired
		}
		if s.state != voted && !s.beginsCommit(r) {
			return nil, message.ErrConflict
		}
		s.sending = r.sending
		s.writer = nodestate.Writer{Node: s.client, Client: r.payload.Uvarint(), Request: r.payload.Uvarint()}
		return nil, s.commitAsTold(r)
	}
	return nil, wire.ErrMalformed
}

// commitAsTold serves the three requests to commit.
func (s *served) commitAsTold(r *branchRequest) error {
	place := toldToCommit
	if r.method == branchCommitAlone {
		place = toldToJournal
	}
	plan := planCommit(s.shape(place))
	if plan == journalHere {
		return s.commitWhole()
	}
	switch s.rider = s.riderOf(r); {
	case plan == applyVoted:
		if r.flags&wire.ReportFlush != 0 {
			s.reportsTo = s.id.from
		}
		return s.awaitWork(s.apply)
	case s.hasOneLog() && s.wrote():
		if !s.passGate() {
			return message.ErrConflict
		}
		defer s.c.node.Options.Replica.Holds().Pause.EndCommit()
	}
	if r.trust == trustLeader {
		return s.commit(nil, alone)
	}
	return s.commit(nil, together)
}

// riderOf returns the rider for a request that ends with one round of writes. So the next request may arrive
// before this one has ended here.
func (s *served) riderOf(r *branchRequest) inflight.Rider {
	return inflight.Rider{Node: s.id.from, Call: s.replyTo, Answer: s.answer(r, 0)}
}

// answer returns the body of an answer without its payload.
func (s *served) answer(r *branchRequest, lasts time.Duration) []byte {
	body := message.AppendNumber(message.AppendNumber(nil, int(r.number)), int(lasts/time.Microsecond))
	return message.AppendNumber(body, int(s.effect))
}

func (s *served) runSteps(payload *codec.Reader, areTagged bool) (results []byte, err error) {
	var steps []*op.Step
	var tags []stepTag
	for s.wave++; payload.More(); {
		if areTagged {
			tags = append(tags, readStepTag(payload))
		}
		steps = append(steps, message.ReadStep(payload, s.c.node.Options.Ops))
	}
	if payload.Failed() {
		return nil, wire.ErrMalformed
	}
	if err := s.runClaimed(steps, tags); err != nil {
		return nil, err
	}
	for _, step := range steps {
		if results = message.AppendString(message.AppendNumber(results, step.Finding()), step.Out); len(results) > op.MaxTxnBytes {
			return nil, op.ErrTxnTooLarge
		}
	}
	return results, s.refusal()
}

func (s *served) reply(r *branchRequest, results []byte, err error) {
	// A vote or a commit has had its quorum, and confirms what the steps before it have seen.
	m := &wire.Message{Kind: wire.WriteReply, ID: s.replyTo, Status: message.StatusOf(err), Needs: s.c.node.AfterQuorum()}
	if err != nil {
		for _, p := range s.partitions {
			s.c.node.Redirect(p.partition, s.id.from)
		}
		if m.Body = []byte(err.Error()); err == message.ErrGaveWay {
			m.Flags = wire.Refuses
		}
	} else {
		m.Body = pieces.Append(s.answer(r, time.Since(r.arrived)+s.claim.Left()), results)
	}
	// When it cannot be sent the connection is gone, and the other node knows.
	_ = s.c.node.Send(s.id.from, s.c.node.View().WithLogFrom(s.v.LogFrom), m)
}
