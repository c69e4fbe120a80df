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
	raised  bool   // see op.Levels
	end     uint64 // session.sent after the reply
	replied time.Time
}

// delivering is a session's part of deliveries.
type delivering struct {
	deliveries []delivery // whose replies are in the output or sent, the oldest first
	confirming *time.Timer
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
	for i, share := range w.Shares(reply, w.key, len(takers)) {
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
	if s.isGone() {
		s.drop()
	}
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
	s.deliveries = slices.Delete(s.deliveries, 0, n)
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

// endDeliveries returns the elements whose replies a closed connection has not sent.
func (s *session) endDeliveries() {
	if len(s.deliveries) == 0 {
		return
	}
	s.confirmDeliveries(0)
	s.server.returns.add(s.deliveries...)
	s.deliveries = nil
	s.conn.Post((*resumeWork)(s)) // another turn sends the withdrawals
}
