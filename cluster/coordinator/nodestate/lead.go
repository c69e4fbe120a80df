package nodestate

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
)

// Package owner decides who has the lead of a partition. This file tells it what happens, and finds the
// writes that move with a lead.

// Step applies an event to the table of owners, and continues the operations that it wakes.
func (n *Node) Step(e owner.Event) owner.Actions {
	a := n.Owner.Step(time.Now(), e)
	if e.Kind == owner.Wanted || e.Kind == owner.Asked {
		n.NoteHandover()
	}
	if !a.Due.IsZero() && e.Kind != owner.Timer {
		n.Options.LeadsDue()
	}
	if len(a.Wake) > 0 {
		n.Resume(a.Wake)
	}
	return a
}

// Resume has operations that wait for a lead or a term decide again where they run.
func (n *Node) Resume(waiters []uint64) {
	for _, id := range waiters {
		n.Waiters.Wake(id, inflight.WakeRing)
	}
	n.Options.EndTurn()
}

// LeadRefusal returns the error of a disk that keeps this node from asking for any lead, or nil. The question needs a
// timestamp, and the clock stores a bound before it gives one. The store may still take writes then, because its log has
// room that was allocated earlier.
func (n *Node) LeadRefusal() error {
	if !n.Options.Clock.IsFailing() {
		return nil
	}
	if _, err := n.Options.Clock.Now(); message.IsDiskRefusal(err) {
		return err
	}
	return nil
}

// Travel returns how much longer than owner.Patience a transaction may keep its grant. The writes that wait
// for the lead keep half of their time.
func (n *Node) Travel() time.Duration {
	v := n.View()
	if v == nil {
		return 0
	}
	return min(quorum.RoundTrips*v.RoundTrip(), max(n.WriteTimeout()/2-owner.Patience, 0))
}

// Leave gives up all leads for good. The node then refuses the writes that other nodes forward.
func (n *Node) Leave() {
	n.mu.Lock()
	if v := n.View(); v != nil {
		n.view.Store(v.AsLeaving())
	}
	n.mu.Unlock()
	n.Step(owner.Event{Kind: owner.Stop})
	n.ReviewElections()
}

// NoteHandover notes that partitions or their leads move, which delays the holders of keys.
func (n *Node) NoteHandover() { n.handedOver.Store(int64(n.Uptime())) }

// HasHandedOver reports whether NoteHandover was called within some time.
func (n *Node) HasHandedOver(within time.Duration) bool {
	at := n.handedOver.Load()
	return at != 0 && n.Uptime()-time.Duration(at) < within
}

// Pauses returns how often this process has paused, up to now.
func (n *Node) Pauses() uint64 { return n.PausesAt(time.Now()) }

// PausesAt is Pauses for a caller that has read the clock. The zero time counts only noticed pauses.
func (n *Node) PausesAt(now time.Time) uint64 {
	if !now.IsZero() {
		n.NoticePause(now)
	}
	return n.Owner.Pauses()
}

// NoticePause comes before each write, which may run before the first Heartbeat after a pause.
func (n *Node) NoticePause(now time.Time) {
	if n.Owner.IsBeatLate(now) {
		n.renewLeads()
	}
}
