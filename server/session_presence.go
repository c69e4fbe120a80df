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

// presence is what a session knows of its client since the last pause. Any goroutine may read the atomic fields.
type presence struct {
	cleared atomic.Uint64 // the pauses after which the session was trusted again
	flooded atomic.Bool   // it is listening behind muchInput
	checked atomic.Uint64 // the pauses after which it has probed the socket

	state presenceState
	since time.Time // of the state
	heard uint64    // session.received at the last listenStep
	limit uint64    // session.received that only a live client reaches
}

// pauses returns how often the process has paused. With the zero time, it leaves out a pause that the
// cluster has not noticed yet.
func (s *Server) pauses(now time.Time) uint64 {
	if s.pauseCounter == nil {
		return 0
	}
	return s.pauseCounter.Pauses(now)
}

// probe asks the kernel about the client. The client of the only node has nowhere else to write, and
// always counts as present.
func (s *session) probe() resp.Peer {
	if p, ok := s.conn.(resp.Prober); ok && s.server.isClustered() {
		return p.Probe()
	}
	return resp.Peer{}
}

// HasLeft implements coordinator.Sender.
func (s *session) HasLeft(pauses uint64) bool {
	p := &s.presence
	if p.cleared.Load() >= pauses {
		return false
	}
	peer := s.probe()
	return peer.Closed || peer.Unread >= muchInput && p.checked.Load() < pauses || p.flooded.Load()
}

// HasClosed implements coordinator.Sender.
func (s *session) HasClosed() bool { return s.probe().Closed }

// mayHaveLeft is HasLeft at this moment.
func (s *session) mayHaveLeft() bool { return s.HasLeft(s.server.pauses(time.Now())) }

// isGone is mayHaveLeft without the cases of doubt.
func (s *session) isGone() bool {
	return s.presence.cleared.Load() < s.server.pauses(time.Now()) && s.probe().Closed
}

// checkPresence reports whether commands may run. arrived is the size of a read that has just returned.
func (s *session) checkPresence(now time.Time, arrived int) bool {
	p, pauses := &s.presence, s.server.pauses(now)
	if p.cleared.Load() >= pauses {
		return true
	}
	peer := s.probe()
	if peer.Closed || s.inputClosed && s.server.isClustered() {
		s.drop()
		return false
	}
	if p.checked.Load() < pauses {
		flooded := p.flooded.Load() || peer.Unread+arrived >= muchInput && s.server.isClustered()
		p.flooded.Store(flooded)
		p.checked.Store(pauses)
		p.state, p.since = watched, time.Now()
		if flooded || peer.Opaque {
			p.state, p.limit = listening, s.received+uint64(peer.Unread)+maxClientUnsent
			s.listenOn(pauses)
			s.updateReading()
		}
	}
	switch {
	case p.state != listening:
	case s.received > p.limit:
		s.endListening()
	case s.pendingInput() > maxStalledInput && !s.hasRoomToListen():
		s.drop()
	}
	return p.state != listening
}

// hasRoomToListen reports whether the buffered input may grow, which copies it.
func (s *session) hasRoomToListen() bool {
	return !s.server.full() && budget.TryReserve(s.pendingInput()) == nil
}

// drop ends the connection and runs nothing more.
func (s *session) drop() {
	s.closing, s.inputClosed = true, true
	s.abandonWait()
	s.conn.Abort()
}

// listenOn waits for one more listenStep.
func (s *session) listenOn(pauses uint64) {
	s.presence.heard = s.received
	time.AfterFunc(listenStep, func() { s.conn.Post(&listenWork{s, pauses}) })
}

func (s *session) endListening() {
	s.presence.state, s.presence.since = watched, time.Now()
	s.presence.flooded.Store(false)
}

// listenWork is the Work at the end of a listenStep.
type listenWork struct {
	session *session
	pauses  uint64 // a later pause has steps of its own
}

func (w *listenWork) Run() {
	s, p := w.session, &w.session.presence
	if s.closed || s.checkPresence(time.Now(), 0) || p.checked.Load() != w.pauses {
		return
	}
	flows := int(s.received-p.heard)+s.probe().Unread >= muchInput
	if flows && time.Since(p.since) < maxListen {
		s.listenOn(w.pauses)
		return
	}
	s.endListening()
	s.resume()
}

// endWatch trusts the session again once no command from the time of the pause is left.
func (s *session) endWatch() {
	p, peer := &s.presence, s.probe()
	isIdle := s.pipeline.pending == 0 && s.pendingInput() == 0 && peer.Unread == 0
	if !s.closing && !peer.Closed && (isIdle || time.Since(p.since) > maxWatch) {
		p.state = trusted
		p.cleared.Store(p.checked.Load())
	}
}

// presenceWork is the Work that checks a session which may have no input. Otherwise a client that sends
// and closes long after a pause would lose its commands.
type presenceWork session

func (w *presenceWork) Run() {
	if s := (*session)(w); !s.closed {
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
