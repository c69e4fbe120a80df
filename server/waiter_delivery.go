package server

import (
	"slices"
	"time"

	"kvstore/cluster/pubsub"
	"kvstore/server/command"
)

// delivery is elements on their way from a key to the client of a blocking command.
//
// If the connection ends before the reply is sent, this node returns them to the key. In sloppy mode
// another node holds a copy from before their removal, and returns them if this node dies. The
// delivery ends when the client has sent more or has closed, or confirmAfter after the reply.
type delivery struct {
	undo    command.Undo // nil if nothing is on its way
	receipt pubsub.Receipt
	sloppy  bool
	end     uint64 // session.sent after the reply
	replied time.Time
}

// delivering is a session's part of deliveries.
type delivering struct {
	deliveries []delivery // whose replies are in the output or sent, the oldest first
	confirming *time.Timer
	unanswered delivery // the last one, until the client sends more; see mayHaveDropped
}

// confirmAfter is time enough for a reply to arrive, and for a worker to record its job. The death
// of a node repeats the elements of this period, at most one pop for each client that waits for replies.
const confirmAfter = 250 * time.Millisecond

// deposit gives another node the elements in the reply of a run that is about to commit.
func (w *waiter) deposit(tx *command.Tx, reply []byte) {
	hub := w.session.server.hub
	if !w.HasRemoved(reply) || !hub.HasPeers() || tx.Detach() != nil {
		return
	}
	takers := append([]*waiter{w}, w.followers...)
	var undos [][]byte
	for i, share := range w.Shares(reply, len(takers)) {
		if takers[i].delivery.receipt.Withdraw(); share != nil { // the receipt is of an earlier run
			undos = append(undos, w.Undo(w.request.DB, share))
		}
	}
	for i, receipt := range hub.Deposit(undos...) {
		takers[i].delivery.receipt = receipt
	}
}

// deliver replies with the elements that the waiter has removed, or returns them if its client has gone.
func (w *waiter) deliver(reply []byte) {
	s, d := w.session, w.delivery
	d.undo, w.delivery.receipt = w.Undo(w.request.DB, reply), pubsub.Receipt{}
	if s.closed || s.inputClosed && s.waiting.Load() == waitGone {
		s.server.returns.add(d)
		w.finish(nil)
		return
	}
	w.finish(reply)
	d.end, d.replied = s.sent+uint64(len(s.output().b)), time.Now()
	if s.deliveries = append(s.deliveries, d); s.confirming == nil {
		s.confirming = time.AfterFunc(confirmAfter, func() { s.conn.Post((*confirmWork)(s)) })
	}
}

// confirmDeliveries ends the deliveries whose replies are sent and have at least an age.
func (s *session) confirmDeliveries(age time.Duration) {
	n := 0
	for ; n < len(s.deliveries) && s.deliveries[n].end <= s.sent && time.Since(s.deliveries[n].replied) >= age; n++ {
		s.deliveries[n].receipt.Withdraw()
	}
	if n > 0 && s.deliveries[n-1].sloppy && len(s.deliveries[n-1].undo) <= pubsub.MaxDeposit {
		s.unanswered = s.deliveries[n-1]
	}
	s.deliveries = slices.Delete(s.deliveries, 0, n)
}

// confirmByInput ends the sent deliveries of a client that has sent more.
func (s *session) confirmByInput() {
	s.confirmDeliveries(0)
	s.unanswered = delivery{}
}

// confirmWork is the Work of the timer session.confirming.
type confirmWork session

func (w *confirmWork) Run() {
	s := (*session)(w)
	if s.confirmDeliveries(confirmAfter); len(s.deliveries) == 0 {
		s.confirming = nil
	} else {
		s.confirming.Reset(max(confirmAfter-time.Since(s.deliveries[0].replied), confirmAfter/16))
	}
}

// endDeliveries returns the elements that the client of a closed connection has not got, or has dropped.
func (s *session) endDeliveries(byClient bool) {
	if !s.isDelivering() {
		return
	}
	if s.confirmDeliveries(0); byClient && s.mayHaveDropped() {
		s.server.returns.add(s.unanswered)
	}
	s.server.returns.add(s.deliveries...)
	s.deliveries = nil
	s.conn.Post((*resumeWork)(s)) // another turn sends the withdrawals
}

func (s *session) isDelivering() bool { return len(s.deliveries) > 0 || s.unanswered.undo != nil }

// dropWithin is how long a worker may take to exit after an error.
const dropWithin = 30 * time.Second

// mayHaveDropped reports whether the client leaves right after a pop, and after an EXEC at this node has
// timed out. Celery records each job by an EXEC on another connection. If that fails, it drops the job
// and exits.
func (s *session) mayHaveDropped() bool {
	failed := s.server.execTimedOut.Load()
	return failed != nil && time.Since(*failed) < dropWithin && time.Since(s.unanswered.replied) < dropWithin
}
