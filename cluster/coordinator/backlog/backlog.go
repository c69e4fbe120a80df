// Package backlog keeps requests from timing out behind work that gets on. A timeout is for a failure, and such a
// wait is none.
//
// A node has a moving backlog while work ends there that has waited for Long, or while its store catches up. It
// then tells all members so, again and again (Announcer). The two sides of a request do this:
//
//	the sender, which has heard such a message     the receiver, which has sent them without a gap
//	waits until Lease after the last one           may begin a write until Allowance after the last one
//
// Waiting longer is always safe. Beginning later is safe only because the sender still waits: a message that is held
// up for longer than quorum.LapseAfter ends the write anyway; see package quorum. Nothing is extended beyond Limit.
//
// All methods may be called concurrently.
package backlog

import (
	"sync"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

const (
	// Long is the wait from which work counts as a backlog. Its writers hear of it before they ask fallbacks.
	Long = quorum.FallbackAfter / 2
	// Limit is how long a request may wait in all. It ends those that a busy node has lost.
	Limit = 30 * time.Second
	// Allowance is how long after a message its node may begin a write. A longer time between two messages is a gap.
	Allowance = time.Second
	// Lease is how long after a message a sender waits. The next one may be held up on its way.
	Lease = Allowance + quorum.LapseAfter + every
	// LeastTimeout is the timeout that a write needs for the first message to arrive in time.
	LeastTimeout = 3*every + quorum.LapseAfter

	// every is the usual time between two messages.
	every = 100 * time.Millisecond
	// stallsAfter is the time without progress after which a backlog no longer moves.
	stallsAfter = 500 * time.Millisecond
)

// Announcer tells the other nodes of this one's backlog.
type Announcer struct {
	tell func(isOwn bool) []ring.NodeID

	mu      sync.Mutex
	movedAt time.Time            // guarded by mu
	heardAt time.Time            // guarded by mu: of the last Follow
	running bool                 // guarded by mu: announce is due
	told    map[ring.NodeID]span // guarded by mu
}

// span is the messages to a node since the last gap.
type span struct{ first, last time.Time }

// NewAnnouncer returns an announcer. tell sends one message to each member, and returns those that will get it
// unless their connections end. This node is one of them. isOwn says that Moved is the cause.
func NewAnnouncer(tell func(isOwn bool) []ring.NodeID) *Announcer { return &Announcer{tell: tell} }

// Moved says that the backlog has got on. It does not block.
func (a *Announcer) Moved() { a.note(&a.movedAt) }

// Follow says that work of this node may wait for another one, whose own backlog has got on. No node follows a
// follower, so the messages end with the progress.
func (a *Announcer) Follow() { a.note(&a.heardAt) }

func (a *Announcer) note(at *time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if *at = time.Now(); !a.running {
		a.running = true
		time.AfterFunc(0, a.announce)
	}
}

func (a *Announcer) announce() {
	a.mu.Lock()
	began := time.Now()
	isOwn := began.Sub(a.movedAt) <= stallsAfter
	a.mu.Unlock()
	ids := a.tell(isOwn)
	a.mu.Lock()
	defer a.mu.Unlock()
	now, told := time.Now(), make(map[ring.NodeID]span, len(ids))
	for _, id := range ids {
		s := a.told[id]
		if now.Sub(s.last) > Allowance {
			s.first = now
		}
		told[id] = span{s.first, began}
	}
	if a.told, a.running = told, min(now.Sub(a.movedAt), now.Sub(a.heardAt)) < stallsAfter; a.running {
		time.AfterFunc(every, a.announce)
	}
}

// Lost says that a node may have missed messages, because its connection has ended.
func (a *Announcer) Lost(id ring.NodeID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.told, id)
}

// Last returns the time of the last message to a node, or the zero time.
func (a *Announcer) Last(to ring.NodeID) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.told[to].last
}

// Extend returns the deadline for beginning a write that a node has sent at a time. That node must keep to Await.
func (a *Announcer) Extend(from ring.NodeID, sent, deadline time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.told[from]
	until, isHeard := s.last.Add(Allowance), !s.first.After(deadline.Add(-quorum.LapseAfter))
	if isHeard && until.After(deadline) && until.Sub(sent) < Limit-Lease {
		return until
	}
	return deadline
}

// Await returns until when the sender of a request waits for a node that has last told of its backlog at heard.
func Await(sent, heard time.Time) time.Time {
	if limit := sent.Add(Limit); heard.Add(Lease).After(limit) {
		return limit
	}
	return heard.Add(Lease)
}
