package server

import (
	"sync/atomic"
	"time"

	"kvstore/resp"
	"kvstore/storage/budget"
)

// While this process stands still, its clients give up, close their connections and write newer values at
// other nodes. Their old commands must not run afterwards. So after a pause each session finds out whether
// its client is still there:
//
//	trusted ── pause ──▶ listening ── no close has come ──▶ watched ── all is answered ──▶ trusted
//
// Unless a session is trusted, a close by its client ends the connection, and drops all that has not run.
// Requests that have left the session ask HasLeft before they take effect.
type presenceState uint8

const (
	trusted   presenceState = iota // commands run even if the client closes behind them
	listening                      // the session reads and runs nothing, because a close may follow the input
	watched                        // commands run while the connection stands
)

const (
	// muchInput is less than any socket accepts. Behind so much, a close may wait in the client's kernel.
	muchInput = 16 << 10
	// maxClientUnsent is twice what Linux buffers for a sender. A client that sends more is alive.
	maxClientUnsent = 8 << 20
	// listenStep is the time in which a client's kernel sends more once there is room, even after a lost packet.
	listenStep = 250 * time.Millisecond
	// maxListen and maxWatch end these states for a client that never stops sending.
	maxListen = 2 * time.Second
	maxWatch  = 5 * time.Second
)

// pauseCounter is an optional interface of the cluster; see cluster.Node.Pauses. Without it, the process
// never pauses.
type pauseCounter interface{ Pauses(now time.Time) uint64 }

// process is what a presence asks about its node.
type process interface {
	pauses(now time.Time) uint64
	isClustered() bool
}

// presence is what a session knows of its client since the last pause. It is the Sender of the
// session's requests. Any goroutine may ask it whether the client has left.
type presence struct {
	socket  resp.Prober // nil if the connection cannot be probed
	process process

	cleared atomic.Uint64 // the pauses after which the session was trusted again
	flooded atomic.Bool   // it is listening behind muchInput
	checked atomic.Uint64 // the pauses after which it has probed the socket

	state presenceState
	since time.Time // of the state
	heard uint64    // input.received at the last listenStep
	limit uint64    // input.received that only a live client reaches
}

// pauses returns how often the process has paused. With the zero time, it leaves out a pause that the
// cluster has not noticed yet.
func (s *Server) pauses(now time.Time) uint64 {
	if s.pauseCounter == nil {
		return 0
	}
	return s.pauseCounter.Pauses(now)
}

// init prepares the presence of a connection that is trusted after so many pauses.
func (p *presence) init(c resp.Conn, of process, cleared uint64) {
	p.socket, _ = c.(resp.Prober)
	p.process = of
	p.cleared.Store(cleared)
}

func (p *presence) isTrustedAfter(pauses uint64) bool { return p.cleared.Load() >= pauses }
func (p *presence) isListening() bool                 { return p.state == listening }
func (p *presence) isWatched() bool                   { return p.state == watched }

// probe asks the kernel about the client. The client of the only node has nowhere else to write, and
// always counts as present.
func (p *presence) probe() resp.Peer {
	if p.socket != nil && p.process.isClustered() {
		return p.socket.Probe()
	}
	return resp.Peer{}
}

// HasLeft implements coordinator.Sender.
func (p *presence) HasLeft(pauses uint64) bool {
	if p.isTrustedAfter(pauses) {
		return false
	}
	peer := p.probe()
	return peer.Closed || peer.Unread >= muchInput && p.checked.Load() < pauses || p.flooded.Load()
}

// HasClosed implements coordinator.Sender.
func (p *presence) HasClosed() bool { return p.probe().Closed }

// mayHaveLeft is HasLeft at this moment.
func (p *presence) mayHaveLeft() bool { return p.HasLeft(p.process.pauses(time.Now())) }

// isGone is mayHaveLeft without the cases of doubt.
func (p *presence) isGone() bool {
	return !p.isTrustedAfter(p.process.pauses(time.Now())) && p.probe().Closed
}

// checkPresence reports whether commands may run. arrived is the size of a read that has just returned.
func (s *session) checkPresence(now time.Time, arrived int) bool {
	p, pauses := &s.presence, s.server.pauses(now)
	if p.isTrustedAfter(pauses) {
		return true
	}
	peer := p.probe()
	if peer.Closed || s.input.ended && s.server.isClustered() {
		s.drop()
		return false
	}
	if p.notePause(pauses, peer, arrived, s.input.received) {
		s.listenOn(pauses)
		s.updateReading()
	}
	switch {
	case !p.isListening():
	case s.input.received > p.limit:
		p.endListening()
	case s.input.pending() > maxStalledInput && !s.hasRoomToListen():
		s.drop()
	}
	return !p.isListening()
}

// hasRoomToListen reports whether the buffered input may grow, which copies it.
func (s *session) hasRoomToListen() bool {
	return !s.server.full() && budget.TryReserve(s.input.pending()) == nil
}

// drop ends the connection and runs nothing more.
func (s *session) drop() {
	s.flow.beginClosing()
	s.input.end()
	s.blocking.abandon(s.conn)
	s.conn.Abort()
}

// listenOn waits for one more listenStep.
func (s *session) listenOn(pauses uint64) {
	time.AfterFunc(listenStep, func() { s.conn.Post(&listenWork{s, pauses}) })
}

// notePause leaves the trusted state, once for each pause, and reports whether listening begins.
// arrived is the size of a read that has just returned, and received includes it.
func (p *presence) notePause(pauses uint64, peer resp.Peer, arrived int, received uint64) (listens bool) {
	if p.checked.Load() >= pauses {
		return false
	}
	flooded := p.flooded.Load() || peer.Unread+arrived >= muchInput && p.process.isClustered()
	p.flooded.Store(flooded)
	p.checked.Store(pauses)
	p.state, p.since = watched, time.Now()
	if flooded || peer.Opaque {
		p.state, p.heard, p.limit = listening, received, received+uint64(peer.Unread)+maxClientUnsent
	}
	return p.isListening()
}

// endStep ends a listenStep, and reports whether another one follows because input still flows.
func (p *presence) endStep(received uint64) (listens bool) {
	flows := int(received-p.heard)+p.probe().Unread >= muchInput
	if flows && time.Since(p.since) < maxListen {
		p.heard = received
		return true
	}
	p.endListening()
	return false
}

func (p *presence) endListening() {
	p.state, p.since = watched, time.Now()
	p.flooded.Store(false)
}

// listenWork is the Work at the end of a listenStep.
type listenWork struct {
	session *session
	pauses  uint64 // a later pause has steps of its own
}

func (w *listenWork) Run() {
	s, p := w.session, &w.session.presence
	if s.flow.isClosed() || s.checkPresence(time.Now(), 0) || p.checked.Load() != w.pauses {
		return
	}
	if p.endStep(s.input.received) {
		s.listenOn(w.pauses)
	} else {
		s.resume()
	}
}

// endWatch trusts the session again once no command from the time of the pause is left.
func (p *presence) endWatch(allAnswered bool) {
	peer := p.probe()
	isIdle := allAnswered && peer.Unread == 0
	if !peer.Closed && (isIdle || time.Since(p.since) > maxWatch) {
		p.state = trusted
		p.cleared.Store(p.checked.Load())
	}
}

// presenceWork is the Work that checks a session which may have no input. Otherwise a client that sends
// and closes long after a pause would lose its commands.
type presenceWork session

func (w *presenceWork) Run() {
	if s := (*session)(w); !s.flow.isClosed() {
		s.checkPresence(time.Time{}, 0)
		s.conn.Touch()
	}
}

// rollCall checks all sessions after a pause, and decides from when new connections are trusted.
type rollCall struct {
	server  *Server
	pauses  uint64
	emptied time.Time // when the listeners had no backlog, or zero
}

func (r *rollCall) check() {
	s := r.server
	if pauses := s.pauses(time.Time{}); pauses != r.pauses {
		r.pauses, r.emptied = pauses, time.Time{}
		for _, n := range s.allSessions() {
			n.conn.Post((*presenceWork)(n))
		}
	}
	switch {
	case s.backlogCleared.Load() == r.pauses:
	case r.emptied.IsZero():
		if !s.sockets.Load().HasBacklog() {
			r.emptied = time.Now()
		}
	case time.Since(r.emptied) > housekeepingInterval/2: // the last accepted connection has its session by now
		s.backlogCleared.Store(r.pauses)
	}
}
