package coordinator

import (
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A request to a journal is a wire.Branch that opens no branch. Its origin and its digest are the ID of the run.
//
//	branchJournal    journal.Method ‖ partition; the answer is 1 for yes, or 0
//	branchForgetRun  partitions; has no answer

// recoverRun finishes a run of this node's client, which has asked for a level. It returns nil, errUndecided
// for an aborted run, or ErrTimeout.
func (c *Coordinator) recoverRun(run journal.Run, isCommitted bool, level op.Level) error {
	n := c.view.Load().ring.EffectiveN()
	switch outcome := c.finishRun(run, isCommitted); {
	case outcome == journal.Aborted:
		return errUndecided
	case outcome == journal.Committed && level != op.EachQuorum && level.Count(n, n) <= n/2+1:
		return nil
	}
	return op.ErrTimeout
}

// finishLater finishes a run in the background, unless that is under way.
func (c *Coordinator) finishLater(run journal.Run) {
	s := &c.journals
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.finishing[run.ID] || !c.keeps(term.Recover) {
		return
	}
	if c.spawn(0, func() {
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
	c.Metrics.JournalRecoveries.Add(1)
	return journal.Finish(run, isCommitted, func(m journal.Method) (yes, no int) {
		var mu sync.Mutex
		var asks sync.WaitGroup
		deadline := time.Now().Add(c.journalTimeout())
		for _, p := range run.Partitions {
			asks.Go(func() {
				answer, err := c.askLeader(journalRequest{method: m, part: p, id: run.ID}, deadline)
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
	}, c.keeps)
}

type journalRequest struct {
	method   journal.Method
	part     ring.Partition
	id       journal.ID
	refusing ring.NodeID // its disk has refused the request; 0 for none
}

// askLeader repeats a request until a leader answers it.
func (c *Coordinator) askLeader(r journalRequest, deadline time.Time) (yes bool, err error) {
	if int(r.part) >= c.view.Load().ring.Q {
		return false, wire.ErrMalformed
	}
	for {
		node := c.leaderOf(r)
		switch node {
		case 0:
			err = op.ErrNoQuorum
		case c.o.Self:
			yes, err = c.serveJournal(r)
		default:
			yes, err = c.callJournal(node, r, deadline)
		}
		if c.o.EndTurn(); err == nil || time.Until(deadline) < ringWait || c.txns.ctx.Err() != nil {
			return yes, err
		}
		if mayGoOn(err) {
			r.refusing = node
		}
		time.Sleep(ringWait)
	}
}

// leaderOf returns the replica that has the lead of a partition, or else its soft primary; 0 if there is none.
func (c *Coordinator) leaderOf(r journalRequest) ring.NodeID {
	v, p := c.view.Load(), r.part
	pos, refusing := c.holderOf(v, p, op.Quorum), v.replicaPosition(p, r.refusing)
	if pos < 0 || pos == refusing {
		usable, prompt, unknown := v.survey(p)
		if refusing >= 0 {
			usable &^= 1 << uint(refusing)
		}
		pos, _ = c.primary(v, &route{part: p, levels: journalLevels}, usable, prompt&usable&v.placements[p].all(), unknown, 0)
	}
	if pos < 0 {
		return 0
	}
	return v.idAt(p, pos)
}

// journalCall waits for the answer to a branchJournal.
type journalCall struct {
	node    ring.NodeID
	answers chan remoteAnswer
}

// callJournal sends a request to another node. It waits while that node is the one to ask.
func (c *Coordinator) callJournal(node ring.NodeID, r journalRequest, deadline time.Time) (yes bool, err error) {
	call := &journalCall{node, make(chan remoteAnswer, 1)}
	id, ok := c.pending.addBegun(call, 0)
	if !ok {
		return false, op.ErrChanging
	}
	defer c.pending.remove(id)
	m := runMessage(branchJournal, r.id, appendNumber([]byte{byte(r.method)}, int(r.part)))
	if m.ID = id; c.send(node, c.view.Load(), m) != nil {
		return false, errPeerLost
	}
	c.o.EndTurn()
	for wait := silentAfter; time.Now().Before(deadline) && c.leaderOf(r) == node; wait = silentAgainAfter {
		select {
		case a := <-call.answers:
			return len(a.body) > 0, a.err
		case <-time.After(min(wait, time.Until(deadline))):
			c.timedOut(node)
		}
	}
	return false, op.ErrTimeout
}

func runMessage(method uint8, id journal.ID, body []byte) *wire.Message {
	return &wire.Message{Kind: wire.Branch, Method: method, Origin: uint64(id.Node), Digest: id.Number, Body: body}
}

func (c *journalCall) answer(a remoteAnswer) {
	select {
	case c.answers <- a:
	default:
	}
}

// receive implements waiter.
func (c *journalCall) receive(_ uint64, _ ring.NodeID, m *wire.Message) {
	a := remoteAnswer{err: errorOf(m)}
	if string(m.Body) == "\x01" {
		a.body = []byte{1}
	}
	c.answer(a)
}

// lost implements waiter.
func (c *journalCall) lost(_ uint64, node ring.NodeID) {
	if node == c.node {
		c.answer(remoteAnswer{err: errPeerLost})
	}
}

// wake implements waiter. The only deadline is the end of the coordinator.
func (c *journalCall) wake(id uint64, why timer) {
	if why == timerDeadline {
		c.lost(id, c.node)
	}
}

// acceptJournal serves branchJournal and branchForgetRun.
func (c *Coordinator) acceptJournal(v *view, from ring.NodeID, m *wire.Message) {
	body, id := fields{rest: m.Body}, journal.ID{Node: ring.NodeID(m.Origin), Number: m.Digest}
	if m.Method == branchForgetRun {
		c.forgetRun(journal.Run{ID: id, Partitions: body.partitions(v)})
		return
	}
	method, parts := journal.Method(body.number()), body.partitions(v)
	if len(parts) != 1 || c.o.Terms == nil {
		c.reject(from, m, wire.Failed, wire.ErrMalformed.Error())
		return
	}
	reply := &wire.Message{Kind: wire.WriteReply, ID: m.ID}
	if !c.spawn(0, func() {
		yes, err := c.serveJournal(journalRequest{method: method, part: parts[0], id: id})
		if reply.Body = appendBool(nil, yes); err != nil {
			reply.Status, reply.Body = statusOf(err), []byte(err.Error())
		}
		_ = c.send(from, c.view.Load(), reply) // the other node notices a lost connection
	}) {
		c.reject(from, m, wire.Overloaded, "")
	}
}

// serveJournal answers a request as the partition's leader, which this node becomes if need be.
func (c *Coordinator) serveJournal(r journalRequest) (yes bool, err error) {
	j, err := c.leadJournal(r.part)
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
	}
	return false, wire.ErrMalformed
}

// ask serves journal.Ask.
func (j *openJournal) ask(id journal.ID) (found bool, err error) {
	var isKnown bool
	j.change(func() {
		if _, found = j.book.Find(id); !found && !j.c.bar(id) {
			err = errUndecided
		}
		isKnown = j.book.HasVoted(id) || !found && !j.c.keeps(term.ConfirmNo)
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
			j.busy[id] = time.Now().Add(transferTime(len(e.Effects)))
		}
	})
	if isBusy {
		return errUndecided
	}
	defer j.change(func() { delete(j.busy, id) })
	err := j.spread(e.Effects, func() { j.change(func() { j.book.Release(id) }) })
	if j.c.notifies()&op.EventChange != 0 {
		for key := range objectsIn(j.key, e.Effects, true) {
			j.c.o.Changed(&Change{Key: key})
		}
	}
	if err == nil {
		j.change(func() { j.book.Strip(id) })
	}
	return err
}

// leadJournal returns the open journal of a partition. It waits for takeOver if there is none.
func (c *Coordinator) leadJournal(p ring.Partition) (*openJournal, error) {
	s := &c.view.Load().states[p].journal
	if j := s.open.Load(); j != nil && j.leads() {
		return j, nil
	}
	done := make(commitWait, 1)
	c.takeOver(p, owner.Grant{}, done.committed)
	c.o.EndTurn()
	if err := <-done; err != nil {
		return nil, err
	}
	if j := s.open.Load(); j != nil {
		return j, nil
	}
	return nil, errMoved
}

// bar keeps the branch of a run from voting, unless its vote has begun. A branch that is not here now has no
// steps here, so it cannot vote in this term. The caller holds journals.mu.
func (c *Coordinator) bar(id journal.ID) (isBarred bool) {
	c.txns.mu.Lock()
	defer c.txns.mu.Unlock()
	s := c.txns.served[branchID{id.Node, id.Number}]
	if s == nil || !c.keeps(term.Claim) {
		return true
	}
	s.barred = s.barred || !s.voting.Load()
	return s.barred
}

// forgetRun drops the entries of a run at this node, which is aborted or applied everywhere. The records
// follow with their next write, which comes at once only if keys wait for it.
func (c *Coordinator) forgetRun(run journal.Run) {
	v := c.view.Load()
	for _, p := range run.Partitions {
		j, holds := v.states[p].journal.open.Load(), false
		if j != nil {
			j.change(func() { holds = j.book.Drop(run.ID) })
		}
		if holds {
			j.flush()
		}
	}
}

func (j *openJournal) flush() { j.confirm(confirmation{then: func(bool, error) {}}) }

// sendForget has another node call forgetRun. If the message is lost, that node finishes the run.
func (c *Coordinator) sendForget(node ring.NodeID, run journal.Run) {
	m := runMessage(branchForgetRun, run.ID, appendPartitions(nil, run.Partitions))
	m.Flags = wire.Later
	_ = c.send(node, c.view.Load(), m)
}
