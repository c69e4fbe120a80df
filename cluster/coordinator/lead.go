package coordinator

import (
	"context"
	"time"

	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
)

// Package owner decides who has the lead of a partition. This file tells it what happens, and finds the
// writes that move with a lead.

// Step applies an event to the table of owners, and continues the operations that it wakes.
func (n *nodeState) Step(e owner.Event) owner.Actions {
	a := n.Owner.Step(time.Now(), e)
	if e.Kind == owner.Wanted || e.Kind == owner.Asked {
		n.NoteHandover()
	}
	if !a.Due.IsZero() && e.Kind != owner.Timer && n.Options.LeadsDue != nil {
		n.Options.LeadsDue()
	}
	if len(a.Wake) > 0 {
		n.Resume(a.Wake)
	}
	return a
}

// Resume has operations that wait for a lead or a term decide again where they run.
func (n *nodeState) Resume(waiters []uint64) {
	for _, id := range waiters {
		n.Waiters.Wake(id, timerRing)
	}
	n.Options.EndTurn()
}

// Layout returns what package owner has to know of a view.
func (v *view) Layout() *owner.Layout {
	l := &owner.Layout{Epoch: v.Epoch, Partitions: make([]owner.Placement, v.Ring.Q)}
	for _, m := range v.Ring.Members {
		if m.State != ring.Removed {
			l.Members = append(l.Members, m.ID)
		}
	}
	for p := range ring.Partition(v.Ring.Q) {
		m := v.MoveOf(p)
		l.Partitions[p] = owner.Placement{
			Replicas: v.Ring.Replicas(p), Partner: m.partner, Since: v.Since[p], Replacing: (m.Switched || m.Filling) && v.Local[p] == m.Pos,
		}
	}
	return l
}

// travel returns how much longer than owner.Patience a transaction may keep its grant. The writes that wait
// for the lead keep half of their time.
func (c *Coordinator) travel() time.Duration {
	v := c.node.View()
	if v == nil {
		return 0
	}
	return min(roundTrips*v.RoundTrip(), max(c.node.WriteTimeout()/2-owner.Patience, 0))
}

// NoteHandover notes that partitions or their leads move, which delays the holders of keys.
func (n *nodeState) NoteHandover() { n.handedOver.Store(int64(n.Uptime())) }

// HasHandedOver reports whether NoteHandover was called within some time.
func (n *nodeState) HasHandedOver(within time.Duration) bool {
	at := n.handedOver.Load()
	return at != 0 && n.Uptime()-time.Duration(at) < within
}

// GiveLead answers a request of another node for leads. Together with what a quorum holds, the unfinished
// writes are all that the other node has to see. After an error it has to ask again.
func (c *Coordinator) GiveLead(to ring.NodeID, r *owner.Request) (answers []owner.Answer, unfinished []UnfinishedWrite, err error) {
	c.node.Expect(c.node.PeerOf(to))
	answers = c.node.Step(owner.Event{Kind: owner.Asked, Node: to, Request: r, Travel: c.travel()}).Answers
	given := make(map[ring.Partition]bool)
	for i, p := range r.Partitions {
		given[p] = answers[i] != owner.Later
	}
	if unfinished, err = c.replicas.HandOver(given, r.Stamp); err != nil {
		return nil, nil, err
	}
	return answers, unfinished, nil
}

// StopLeading gives up all leads for good, and waits until the writes and transactions that have begun are
// over. It must be called before the node tells others that it stops.
func (c *Coordinator) StopLeading(ctx context.Context) error {
	c.node.Leave()
	for ; ctx.Err() == nil; time.Sleep(tick) {
		if !c.node.Owner.HasHolds() && !c.txns.HasOpen() && !c.replicas.IsReplicating() {
			return nil
		}
	}
	return ctx.Err()
}

// ChangedSince reports whether this node's ring gives a partition other replicas, or another move,
// than it had in an epoch; see EpochOf.
func (n *nodeState) ChangedSince(p ring.Partition, epoch ring.Epoch) bool {
	v := n.View()
	return v != nil && int(p) < len(v.Since) && v.Since[p] > epoch
}

// Heartbeat says that this process is running. It has to be called well within owner.PauseAfter.
func (c *Coordinator) Heartbeat() {
	c.node.Step(owner.Event{Kind: owner.Beat})
	c.txns.WatchJournals()
	if c.reads.Beat() {
		c.node.Options.EndTurn()
	}
}

// Pauses returns how often this process has paused, up to now.
func (n *nodeState) Pauses() uint64 { return n.PausesAt(time.Now()) }

// PausesAt is Pauses for a caller that has read the clock. The zero time counts only noticed pauses.
func (n *nodeState) PausesAt(now time.Time) uint64 {
	if !now.IsZero() {
		n.NoticePause(now)
	}
	return n.Owner.Pauses()
}

// NoticePause comes before each write, which may run before the first Heartbeat after a pause.
func (n *nodeState) NoticePause(now time.Time) {
	if n.Owner.IsBeatLate(now) {
		n.Step(owner.Event{Kind: owner.Beat})
	}
}
