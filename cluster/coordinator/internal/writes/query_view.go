package writes

import (
	"sync"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
)

// viewRounds lets the queries of a key share their confirmations. One after the other, they would hold a busy key for
// longer than they take to arrive. A key has one round at a time, and the next one collects the queries meanwhile.
type viewRounds struct {
	mu   sync.Mutex
	last map[viewKind]*viewRound // guarded by mu
}

// viewKind is what the queries of a round have in common.
type viewKind struct {
	key    message.KeyName
	levels op.Levels
}

type viewRound struct {
	replies  []*reply // guarded by viewRounds.mu until the round has begun
	hasBegun bool     // guarded by viewRounds.mu
	err      error    // the outcome, once ended is closed
	ended    chan struct{}
}

// share returns the outcome of a round that begins after the call. The first query of a round runs confirm for all.
func (s *viewRounds) share(kind viewKind, r *reply, confirm func([]*reply) error) error {
	round, before, isFirst := s.join(kind, r)
	if !isFirst {
		<-round.ended
		return round.err
	}
	if before != nil {
		<-before.ended
	}
	s.mu.Lock()
	round.hasBegun = true
	s.mu.Unlock()
	round.err = confirm(round.replies)
	s.mu.Lock()
	defer s.mu.Unlock()
	if close(round.ended); s.last[kind] == round {
		delete(s.last, kind)
	}
	return round.err
}

// join adds a reply to the next round. The first one also gets the round that runs, if there is one.
func (s *viewRounds) join(kind viewKind, r *reply) (round, before *viewRound, isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	round = s.last[kind]
	if isFirst = round == nil || round.hasBegun; isFirst {
		before, round = round, &viewRound{ended: make(chan struct{})}
		s.last[kind] = round
	}
	round.replies = append(round.replies, r)
	return round, before, isFirst
}

// confirmView gives a reply a view that R replicas hold, and that has all they had. The leader of a strict key
// confirms without holding it, so such queries do not wait for each other.
func (c *Coordinator) confirmView(v *quorum.View, r *reply, key replica.Key, q *wire.Message) error {
	l := levelsOfQuery(q)
	flags, now := q.Flags&(queryPending|queryInsists), time.Now()
	if !c.node.Filled(key.Token) { // another replica can answer without fetching the key
		flags &^= queryInsists
	}
	confirm := func(replies []*reply) error { return c.confirmViews(replies, key, l, flags, now) }
	if flags != 0 || r.object.Term != 0 && c.node.IsLinearizable(v, v.Ring.PartitionOf(key.Token), l.Mode, l.R) {
		return confirm([]*reply{r})
	}
	return c.queries.views.share(viewKind{message.KeyName{DB: key.DB, Name: string(key.Name)}, l}, r, confirm)
}

func levelsOfQuery(q *wire.Message) op.Levels {
	l := op.Levels{R: op.Level(q.R), W: op.Level(q.R), Mode: op.Mode(q.Mode), Timeout: q.Timeout}
	if q.Flags&queryPatient != 0 {
		l.Limit = liveness.Limit
	}
	return l
}

// confirmViews runs as a write without effect, which holds the key while it reads the quorum. Without that, the heads
// of a key that is written all the time would never be equal. The timeout counts from asked.
func (c *Coordinator) confirmViews(replies []*reply, key replica.Key, l op.Levels, flags wire.Flags, asked time.Time) error {
	operation := &op.Op{Write: true, Run: func(call *op.Call) {
		for _, r := range replies {
			r.close()
			r.view, r.object = c.node.Options.Replica.NewView(key), call.Object.Clone()
			if call.Strict() {
				r.now = call.Now
			}
		}
	}}
	return c.confirm(operation, key, l, flags, asked)
}

// confirm runs an operation without effect for a query, and waits for its outcome.
func (c *Coordinator) confirm(operation *op.Op, key replica.Key, l op.Levels, flags wire.Flags, asked time.Time) error {
	v := c.node.View()
	if v.Local[v.Ring.PartitionOf(key.Token)] < 0 {
		return op.ErrChanging
	}
	done := make(chan error, 1)
	w := c.getWrite(queryView(done))
	w.onlyReads = true
	w.set(v, key, operation, nil, l)
	w.Cmd.Kept, w.Cmd.Began, w.To.Deadline = true, time.Now(), c.node.Deadline(asked, l.Timeout, l.Limit)
	w.single, w.takesLead = true, flags&queryInsists != 0
	w.keeps = keepsAll
	next := writeApplying
	if flags&queryPending != 0 {
		if err := w.rep.BecomeStrict(false); err != nil {
			next = w.end(err)
		}
	}
	w.enter(next)
	c.node.Options.EndTurn()
	err := <-done
	if err == message.ErrMoved {
		return op.ErrChanging
	}
	return err
}

// queryView is the purpose of the write of confirm. It gets the outcome.
type queryView chan<- error

// isStrict needs both a strict key and a linearizable read: a query makes no key strict.
func (queryView) isStrict(w *writeOp, found bool) bool {
	return found && w.c.node.IsLinearizable(w.To.View, w.To.Partition, w.To.Levels.Mode, w.To.Levels.R)
}

// withoutLead leaves the lead where it is, unless the query insists. The client's node asks the next replica.
func (queryView) withoutLead(w *writeOp) bool {
	if w.takesLead || w.leader() < 0 {
		return false
	}
	w.enter(w.end(op.ErrChanging))
	return true
}

func (q queryView) finish(w *writeOp, err error) {
	q <- err
	w.Release()
}
