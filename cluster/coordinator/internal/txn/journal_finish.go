package txn

import (
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A request to a journal is a wire.Branch that opens no branch. Its origin and its digest are the ID of the run.
//
//	branchJournal    journal.Method ‖ partition; the answer is 1 for yes, or 0
//	branchForgetRun  partitions; has no answer

// recoverRun finishes a run of this node's client, which has asked for a level. It returns nil, message.ErrUndecided
// for an aborted run, or ErrTimeout.
func (c *Coordinator) recoverRun(run journal.Run, isCommitted bool, level op.Level) error {
	n := c.node.View().Ring.EffectiveN()
	switch outcome := c.finishRun(run, isCommitted); {
	case outcome == journal.Aborted:
		return message.ErrUndecided
	case outcome == journal.Committed && level != op.EachQuorum && level.Count(n, n) <= n/2+1:
		return nil
	}
	return op.ErrTimeout
}

// FinishLater finishes a run in the background, unless that is under way.
func (c *Coordinator) FinishLater(run journal.Run) {
	s := &c.journals
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.finishing[run.ID] || !c.node.KeepsRule(term.Recover) {
		return
	}
	if c.node.Tasks.Go(0, func() {
		c.finishRun(run, false)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.finishing, run.ID)
	}) {
		s.finishing[run.ID] = true
	}
}

// finishRun is journal.Finish. It asks all partitions at the same time.
func (c *Coordinator) finishRun(run journal.Run, isCommitted bool) journal.Outcome {
	c.node.Metrics.JournalRecoveries.Add(1)
	return journal.Finish(run, isCommitted, func(m journal.Method) (yes, no int) {
		var mu sync.Mutex
		var asks sync.WaitGroup
		sent := time.Now()
		for _, p := range run.Partitions {
			asks.Go(func() {
				answer, err := c.askPatiently(journalRequest{method: m, partition: p, id: run.ID}, sent)
				mu.Lock()
				defer mu.Unlock()
				if err == nil && answer {
					yes++
				} else if err == nil {
					no++
				}
			})
		}
		asks.Wait()
		return yes, no
	}, c.node.KeepsRule)
}

type journalRequest struct {
	method    journal.Method
	partition ring.Partition
	id        journal.ID
	passed    []ring.NodeID // could not become the leader, and are not asked while there are others
}

// askPatiently gives askLeader one timeout, and another while it waits behind slow work.
func (c *Coordinator) askPatiently(r journalRequest, sent time.Time) (yes bool, err error) {
	for d := c.node.Deadline(sent, c.journalTimeout(), c.node.Limit(true)); ; {
		began := time.Now()
		if yes, err = c.askLeader(r, d.At()); err == nil || !c.node.AllowRepeat(&d, began, c.journalTimeout()) {
			return yes, err
		}
	}
}

// askLeader repeats a request until a leader answers it.
func (c *Coordinator) askLeader(r journalRequest, end time.Time) (yes bool, err error) {
	if int(r.partition) >= c.node.View().Ring.Q {
		return false, wire.ErrMalformed
	}
	for {
		node := c.leaderOf(r)
		switch node {
		case 0:
			err, r.passed = op.ErrNoQuorum, nil
		case c.node.Options.Self:
			yes, err = c.serveJournal(r)
		default:
			yes, err = c.callJournal(node, r, end)
		}
		if c.node.Options.EndTurn(); err == nil || time.Until(end) < inflight.RingWait || c.node.Tasks.Context().Err() != nil {
			return yes, err
		}
		// A node that keeps the lead can answer at once, and its operations may be waiting for this very run.
		if gaveWay := err == message.ErrGaveWay || err == message.ErrConflict; gaveWay || message.IsDiskRefusal(err) {
			r.passed = append(r.passed, node)
		}
		time.Sleep(inflight.RingWait)
	}
}

// leaderOf returns the replica that has the lead of a partition, or else its soft primary; 0 if there is none.
func (c *Coordinator) leaderOf(r journalRequest) ring.NodeID {
	v, p := c.node.View(), r.partition
	// Operations that wait here for an entry keep the lead, so no other node could finish it.
	if j := c.journalStates.At(v, p).open.Load(); j != nil && j.leads() && !slices.Contains(r.passed, v.Self) {
		return v.Self
	}
	pos := c.node.LeadHolder(v, p, op.Quorum)
	if pos < 0 || slices.Contains(r.passed, v.IDAt(p, pos)) {
		usable, prompt, unknown := v.Survey(p)
		for _, id := range r.passed {
			if at := v.ReplicaPosition(p, id); at >= 0 {
				usable &^= 1 << uint(at)
			}
		}
		pos, _ = c.node.SoftPrimary(v, p, journalLevels, usable, prompt&usable&v.Placements[p].All(), unknown, 0)
	}
	if pos < 0 {
		return 0
	}
	return v.IDAt(p, pos)
}

// callJournal sends a request to another node. It waits while that node is the one to ask.
func (c *Coordinator) callJournal(node ring.NodeID, r journalRequest, end time.Time) (yes bool, err error) {
	var call inflight.Call
	call.Open(&c.node.Waiters, node, func(m *wire.Message) (uint64, []byte, error) { return 1, m.Body, message.BranchError(m) })
	defer call.Close()
	m := runMessage(branchJournal, r.id, message.AppendNumber([]byte{byte(r.method)}, int(r.partition)))
	if m.ID = call.Expect(1); call.IsBroken() || c.node.Send(node, c.node.View(), m) != nil {
		return false, message.ErrPeerLost
	}
	c.node.Options.EndTurn()
	patience := func(most time.Duration) time.Duration {
		if c.leaderOf(r) != node {
			return 0
		}
		return min(most, time.Until(end))
	}
	wait := patience(liveness.QuietAfter)
	if wait <= 0 {
		return false, op.ErrTimeout
	}
	body, err := call.Await(wait, func() time.Duration {
		c.node.NoteOverdue(node)
		return patience(liveness.PingEvery)
	})
	return string(body) == "\x01", err
}

func runMessage(method uint8, id journal.ID, body []byte) *wire.Message {
	return &wire.Message{Kind: wire.Branch, Method: method, Origin: uint64(id.Node), Digest: id.Number, Body: body}
}

// acceptJournal serves branchJournal, branchForgetRun and branchFlushed.
func (c *Coordinator) acceptJournal(v *quorum.View, from ring.NodeID, m *wire.Message) {
	body, id := codec.NewReader(m.Body), journal.ID{Node: ring.NodeID(m.Origin), Number: m.Digest}
	switch m.Method {
	case branchForgetRun:
		c.forgetRun(journal.Run{ID: id, Partitions: readPartitions(&body, v)})
		return
	case branchFlushed:
		c.noteReport(id, from)
		return
	}
	method, parts := journal.Method(body.Uvarint()), readPartitions(&body, v)
	if len(parts) != 1 {
		c.node.Reject(from, m, wire.Failed, wire.ErrMalformed.Error())
		return
	}
	reply := &wire.Message{Kind: wire.WriteReply, ID: m.ID, Needs: c.node.AfterQuorum()}
	if !c.node.Tasks.Go(0, func() {
		yes, err := c.serveJournal(journalRequest{method: method, partition: parts[0], id: id})
		if reply.Body = appendBool(nil, yes); err != nil {
			c.node.Redirect(parts[0], from)
			reply.Status, reply.Body = message.StatusOf(err), []byte(err.Error())
		}
		_ = c.node.Send(from, c.node.View().WithLogFrom(v.LogFrom), reply) // the other node notices a lost connection
	}) {
		c.node.Reject(from, m, wire.Overloaded, "")
	}
}

// serveJournal answers a request as the partition's leader, which this node becomes if need be.
func (c *Coordinator) serveJournal(r journalRequest) (yes bool, err error) {
	j, err := c.leadJournal(r.partition)
	if err != nil {
		return false, err
	}
	switch r.method {
	case journal.Ask:
		return j.ask(r.id)
	case journal.Apply:
		return true, j.apply(r.id)
	case journal.Drop:
		j.change(func() { yes = j.book.Drop(r.id) })
		return yes, j.confirmNow()
	case journal.Empty:
		return true, j.confirmEmpty(ring.Epoch(r.id.Number))
	}
	return false, wire.ErrMalformed
}

// ask serves journal.Ask.
func (j *openJournal) ask(id journal.ID) (found bool, err error) {
	var isKnown bool
	j.change(func() {
		if _, found = j.book.Find(id); !found && !j.c.bar(id) {
			err = message.ErrUndecided
		}
		isKnown = j.book.HasVoted(id) || !found && !j.c.node.KeepsRule(term.ConfirmNo)
	})
	if err != nil || isKnown {
		return found, err
	}
	return found, j.confirmNow()
}

// apply serves journal.Apply. Blocked clients and caches hear of the effects, but keyspace events are lost.
func (j *openJournal) apply(id journal.ID) error {
	var e journal.Entry
	var isBusy bool
	j.change(func() {
		e, _ = j.book.Find(id)
		if isBusy = time.Now().Before(j.busy[id]); !isBusy {
			j.busy[id] = time.Now().Add(deadline.TransferTime(len(e.Effects)))
			if isLarge(e) {
				j.busy[id] = time.Now().Add(liveness.Limit)
			}
		}
	})
	if isBusy {
		return message.ErrUndecided
	}
	defer j.change(func() { delete(j.busy, id) })
	e, err := j.withEffects(e)
	if err != nil {
		return err
	}
	if j.log != nil {
		err = j.applyInLog(id, e)
	} else {
		err = j.spread(e, func() { j.change(func() { j.book.Release(id) }) })
	}
	if j.c.node.Notifies()&op.EventChange != 0 {
		for key := range message.ObjectsIn(j.key, e.Effects, true) {
			j.c.node.Options.Changed(&nodestate.Change{Key: key})
		}
	}
	if err == nil {
		j.strip(id)
	}
	return err
}

// leadJournal returns the open journal of a partition. It waits for takeOver if there is none.
func (c *Coordinator) leadJournal(p ring.Partition) (*openJournal, error) {
	s := c.journalStates.At(c.node.View(), p)
	if j := s.open.Load(); j != nil && j.leads() {
		return j, nil
	}
	if err := c.await(func(then committer) { c.takeOver(p, owner.Grant{}, then.committed) }); err != nil {
		return nil, err
	}
	if j := s.open.Load(); j != nil {
		return j, nil
	}
	return nil, message.ErrMoved
}

// bar keeps the branch of a run from voting, unless its vote has begun. A branch that is not here now has no
// steps here, so it cannot vote in this term. The caller holds journals.mu.
func (c *Coordinator) bar(id journal.ID) (isBarred bool) {
	c.servedMu.Lock()
	defer c.servedMu.Unlock()
	s := c.served[branchID{id.Node, id.Number}]
	if s == nil || !c.node.KeepsRule(term.Claim) {
		return true
	}
	s.barred = s.barred || !s.voting.Load()
	return s.barred
}

// forgetRun drops the entries of a run at this node, which is aborted or applied everywhere. The records
// follow with their next write, which comes at once only if keys wait for it.
func (c *Coordinator) forgetRun(run journal.Run) {
	v := c.node.View()
	for _, p := range run.Partitions {
		j, holds := c.journalStates.At(v, p).open.Load(), false
		if j != nil {
			j.change(func() { holds = j.book.Drop(run.ID) })
		}
		if holds {
			j.writeSoon()
		}
	}
}

func (j *openJournal) writeSoon() { j.confirm(confirmation{then: func(error) {}}) }

// forgetAt has the nodes of a run's branches call forgetRun. If a message is lost, that node finishes the run.
func (c *Coordinator) forgetAt(voters []ring.NodeID, run journal.Run) {
	for _, node := range voters {
		if node == c.node.Options.Self {
			c.forgetRun(run)
			continue
		}
		m := runMessage(branchForgetRun, run.ID, appendPartitions(nil, run.Partitions))
		m.Flags = wire.Later
		_ = c.node.Send(node, c.node.View(), m)
	}
}
