package pubsub

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

const (
	// partSize bounds the body of a message. Larger messages would lose their order in package rpc.
	partSize = 64 << 10
	// messageSize is what a message counts for besides its body.
	messageSize = 64
	// window is how far a node may fall behind before publishers wait. Requests on keys queue behind
	// notices, so it is small.
	window = 1 << 20
	// maxBehind is how far a node may fall behind before notices are dropped. It leaves requests room
	// in the queue of the connection.
	maxBehind = MaxMessage + 8*window
	// silentAfter is how long a node that is not lost may leave a probe unanswered before nobody waits for it.
	silentAfter = time.Second
)

type streamState uint8

const (
	streamClosed streamState = iota // no connection
	streamOpen
	streamBroken // a notice was dropped; the stream begins anew once the node answers
)

// stream is the notices that this node sends to another one.
type stream struct {
	hub    *Hub
	to     ring.NodeID
	silent atomic.Bool   // changes under mu
	via    atomic.Uint64 // see third
	met    uint64        // the process whose interest arrived before this node served, or 0; guarded by Hub.mu

	mu    sync.Mutex // guards the rest
	state streamState
	// Offsets: the end of the last message, of the last probe, and of the last answered probe.
	sent, probed, acked uint64
	published           uint64    // the end of the last message for subscribers; check probes for it, so that its loss shows
	redirected          uint64    // the end of the last noticeRedirected; check probes for it, because no turn may follow it
	begun               uint64    // the end of the last snapshot
	broken              uint64    // where the stream has become so
	asked               time.Time // since when an answer is due
	lastProbe           time.Time
	roundTrip           time.Duration // the shortest on this connection
	syncs               []pendingSync
	doubt               doubt
	debt                debt
	congested           bool
	isWatched           bool // a call of watch is due
	feed                feed
	intake              intake       // of the other direction; here, because the end of a Sync suspends it
	body                []byte       // reused
	msg                 wire.Message // here, because it would escape to the heap
}

// pendingSync is a call of Hub.Sync that waits for the answer to a probe.
type pendingSync struct {
	offset uint64
	serial uint64 // see Hub.serial; 0 if no subscriber waits
	began  time.Time
	done   func()
}

// begin starts the stream anew, on a new connection or at the other node's request. The caller
// holds the hub's lock.
func (s *stream) begin(connected bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if connected {
		// Late answers from an earlier connection have lower offsets.
		s.sent = max(s.sent, uint64(time.Now().UnixNano()))
		s.probed, s.acked, s.roundTrip = s.sent, s.sent, silentAfter
	} else if s.state == streamClosed {
		return
	}
	s.restart()
}

// restart sends the whole interest. The caller holds mu and the hub's lock.
func (s *stream) restart() {
	s.state = streamOpen
	s.put(noticeBegin, s.beginning())
	s.putParts(noticeSnapshot, s.hub.snapshot())
	s.begun = s.sent
	s.probe()
	if s.intake.state == intakeAsking || s.intake.state == intakeSuspended {
		s.askToResume()
	}
}

// close ends the stream with its connection. The caller holds the hub's lock.
func (s *stream) close() {
	defer s.lockWithOutbox()()
	s.state = streamClosed
	s.catchUp()
	s.settle()
}

// delay estimates how long the answer to a probe would take. ok is false if none is to be expected.
func (s *stream) delay() (d time.Duration, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d = s.roundTrip; s.acked < s.probed && time.Since(s.asked) >= s.roundTrip+depositWait {
		d += silentAfter
	}
	return d, s.state == streamOpen && !s.silent.Load() && s.sent-s.acked <= maxBehind/2
}

// patience returns how long a deposit waits for the other node.
func (s *stream) patience() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.roundTrip + depositWait
}

// send sends a notice whose body is the concatenation of fields.
func (s *stream) send(what notice, fields ...[]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sendLocked(what, fields...)
}

// sendLocked is send for a caller that holds mu.
func (s *stream) sendLocked(what notice, fields ...[]byte) {
	size := 0
	for _, f := range fields {
		size += len(f)
	}
	if s.state == streamClosed {
		return
	}
	if s.state == streamBroken || s.sent-s.acked+uint64(size) > maxBehind {
		s.drop()
		return
	}
	if s.putParts(what, fields...); what == noticeKept || what == noticeDated {
		s.published = s.sent
	}
	if s.sent-s.probed >= window/4 {
		s.probe()
		s.settle()
	}
}

// drop notes that the other node does not get a notice. The caller holds mu.
func (s *stream) drop() {
	if s.state == streamOpen {
		s.state, s.broken = streamBroken, s.sent
	}
	s.hub.Metrics.Dropped.Add(1)
}

// putParts sends a notice in as many messages as it needs. The caller holds mu.
func (s *stream) putParts(what notice, fields ...[]byte) {
	s.body = s.body[:0]
	for _, f := range fields {
		for len(s.body)+len(f) > partSize {
			n := partSize - len(s.body)
			s.body, f = append(s.body, f[:n]...), f[n:]
			s.put(noticePart, s.body)
			s.body = s.body[:0]
		}
		s.body = append(s.body, f...)
	}
	s.put(what, s.body)
}

// put sends one message. A failure leaves a gap in the offsets, so the other node ignores what
// follows. The caller holds mu.
func (s *stream) put(what notice, body []byte) {
	s.msg.Kind, s.msg.Method, s.msg.ID, s.msg.Body = wire.Notice, uint8(what), s.sent, body
	s.sent += uint64(len(body)) + messageSize
	if s.hub.transmit(s.to, s.third(), &s.msg) != nil && s.state == streamOpen {
		s.drop()
	}
}

// probe asks for an acknowledgement of everything so far. The caller holds mu.
func (s *stream) probe() {
	if s.lastProbe = time.Now(); s.acked == s.probed {
		s.asked = s.lastProbe
	}
	s.put(noticeProbe, nil)
	s.probed = s.sent
}

// sync calls done once the other node has everything so far, or is not waited for.
func (s *stream) sync(serial uint64, done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == streamOpen && s.probed < s.sent {
		s.probe()
	}
	s.syncs = append(s.syncs, pendingSync{s.sent, serial, time.Now(), done})
	s.settle()
}

// acknowledged notes the answer to a probe. It reports whether the other node has just caught up
// with interest for which Sync did not wait.
func (s *stream) acknowledged(offset, ordinal uint64) (caughtUp bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if offset <= s.acked || offset > s.probed {
		return false
	}
	s.feed.taken = max(s.feed.taken, ordinal)
	if s.silent.Swap(false) {
		s.begun = s.probed
	}
	caughtUp = s.acked < s.begun && s.begun <= offset
	if s.acked, s.asked = offset, time.Now(); offset == s.probed {
		s.roundTrip = min(s.roundTrip, s.asked.Sub(s.lastProbe))
	}
	s.settle()
	return caughtUp
}

// settle releases the callers of Sync and the publishers that need not wait any more. The caller
// holds mu.
func (s *stream) settle() {
	awaited := s.state == streamOpen && !s.silent.Load()
	for len(s.syncs) > 0 && (!awaited || s.syncs[0].offset <= s.acked) {
		s.noteSync(&s.syncs[0])
		s.syncs[0].done()
		s.syncs[0] = pendingSync{}
		s.syncs = s.syncs[1:]
	}
	congested := awaited && s.sent-s.acked > window && !s.hub.o.IsApart(s.to)
	switch {
	case congested && !s.congested:
		s.hub.congested.Add(1)
	case !congested && s.congested:
		s.hub.congested.Add(-1)
	}
	if s.congested = congested; s.delaysClients() && !s.isWatched {
		s.isWatched = true
		time.AfterFunc(liveness.PingEvery, s.watch)
	}
}

// delaysClients reports whether clients wait for a node that this one can judge. The caller holds mu.
func (s *stream) delaysClients() bool {
	isDirect := s.hub.o.Overdue != nil && s.third() == 0
	return isDirect && (len(s.syncs) > 0 || s.congested)
}

// watch ends the waits for a node that is lost.
func (s *stream) watch() {
	s.mu.Lock()
	isOverdue := s.delaysClients() && time.Since(s.asked) >= liveness.PingEvery
	s.mu.Unlock()
	again := liveness.PingEvery
	if isOverdue {
		again = min(again, s.hub.o.Overdue(s.to))
	}
	s.mu.Lock()
	if again == 0 && s.acked < s.probed {
		s.silent.Store(true)
		s.settle()
	}
	if s.isWatched = s.delaysClients(); s.isWatched {
		time.AfterFunc(cmp.Or(again, liveness.PingEvery), s.watch)
	}
	s.mu.Unlock()
	if again == 0 {
		s.hub.o.EndTurn()
	}
}

// check notices silence, repeats a probe that may be lost, and restarts a broken stream. It reports
// whether it has sent anything. The caller holds the hub's lock.
func (s *stream) check(probe bool) (sent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.sent
	switch {
	case s.state == streamClosed:
	case s.state == streamBroken && s.acked >= s.broken:
		s.restart()
	case s.state == streamBroken, s.acked < max(s.probed, s.redirected, s.published), probe:
		s.probe()
		if time.Since(s.asked) >= silentAfter {
			s.silent.Store(true)
		}
		s.settle()
	}
	return s.sent != before
}
