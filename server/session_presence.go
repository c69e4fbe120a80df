package server

import (
	"sync/atomic"
	"time"

	"kvstore/resp"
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
	idler

	cleared atomic.Uint64 // the pauses after which the session was trusted again
	flooded atomic.Bool   // it is listening behind muchInput
	checked atomic.Uint64 // the pauses after which it has probed the socket

	gaveUp atomic.Bool // see patience

	state presenceState
	since time.Time // of the state
	heard uint64    // input.received at the last listenStep
	limit uint64    // input.received that only a live client reaches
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

// HasLeft implements op.Sender.
func (p *presence) HasLeft(pauses uint64) bool {
	if gaveUp := p.gaveUp.Load(); gaveUp || p.isTrustedAfter(pauses) {
		return gaveUp
	}
	peer := p.probe()
	return peer.Closed || peer.Unread >= muchInput && p.checked.Load() < pauses || p.flooded.Load()
}

// IsGone implements op.Sender.
func (p *presence) IsGone() bool { return p.hasGivenUp() || p.isGone() }

func (p *presence) noteGivenUp() (isNew bool) { return !p.gaveUp.Swap(true) }

func (p *presence) forgetGivenUp() { p.gaveUp.Store(false) }

func (p *presence) hasGivenUp() bool { return p.gaveUp.Load() }

// mayHaveLeft is HasLeft at this moment.
func (p *presence) mayHaveLeft() bool { return p.HasLeft(p.process.pauses(time.Now())) }

// isGone is mayHaveLeft without the cases of doubt.
func (p *presence) isGone() bool {
	return !p.isTrustedAfter(p.process.pauses(time.Now())) && p.probe().Closed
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

// endWatch trusts the session again once no command from the time of the pause is left.
func (p *presence) endWatch(allAnswered bool) {
	peer := p.probe()
	isIdle := allAnswered && peer.Unread == 0
	if !peer.Closed && (isIdle || time.Since(p.since) > maxWatch) {
		p.state = trusted
		p.cleared.Store(p.checked.Load())
	}
}
