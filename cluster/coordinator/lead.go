package coordinator

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
)

// Package owner decides who has the lead of a partition. This file tells it what happens, and finds the
// writes that move with a lead.

// Step applies an event to the table of owners, and continues the operations that it wakes.
func (c *Coordinator) Step(e owner.Event) owner.Actions {
	a := c.own.Step(time.Now(), e)
	if e.Kind == owner.Wanted || e.Kind == owner.Asked {
		c.noteHandover()
	}
	if !a.Due.IsZero() && e.Kind != owner.Timer && c.o.LeadsDue != nil {
		c.o.LeadsDue()
	}
	if len(a.Wake) > 0 {
		c.Resume(a.Wake)
	}
	return a
}

// Resume has operations that wait for a lead or a term decide again where they run.
func (c *Coordinator) Resume(waiters []uint64) {
	for _, id := range waiters {
		c.wake(id, timerRing)
	}
	c.o.EndTurn()
}

// Owner returns the lead and the trust of the partitions. Changes have to pass Step.
func (c *Coordinator) Owner() *owner.Table { return c.own }

// layout returns what package owner has to know of a view.
func (v *view) layout() *owner.Layout {
	l := &owner.Layout{Epoch: v.epoch, Partitions: make([]owner.Placement, v.ring.Q)}
	for _, m := range v.ring.Members {
		if m.State != ring.Removed {
			l.Members = append(l.Members, m.ID)
		}
	}
	for p := range ring.Partition(v.ring.Q) {
		m := v.moveOf(p)
		l.Partitions[p] = owner.Placement{
			Replicas: v.ring.Replicas(p), Partner: m.partner, Since: v.since[p], Replacing: (m.switched || m.filling) && v.local[p] == m.pos,
		}
	}
	return l
}

// UnfinishedWrite is an object that an operation has stored, and that too few replicas have acknowledged yet.
type UnfinishedWrite struct {
	DB          uint8
	Key, Object []byte
}

// maxUnfinished bounds the bytes that are passed on with leads.
const maxUnfinished = 1 << 20

var errUnfinished = errors.New("too many writes are under way to be passed on")

// travel returns how much longer than owner.Patience a transaction may keep its grant. The writes that wait
// for the lead keep half of their time.
func (c *Coordinator) travel() time.Duration {
	v := c.view.Load()
	if v == nil {
		return 0
	}
	return min(roundTrips*v.roundTrip(), max(time.Duration(c.writeTimeout.Load())/2-owner.Patience, 0))
}

// noteHandover notes that partitions or their leads move, which delays the holders of keys.
func (c *Coordinator) noteHandover() { c.handedOver.Store(int64(c.Uptime())) }

// hasHandedOver reports whether noteHandover was called within some time.
func (c *Coordinator) hasHandedOver(within time.Duration) bool {
	at := c.handedOver.Load()
	return at != 0 && c.Uptime()-time.Duration(at) < within
}

// GiveLead answers a request of another node for leads. Together with what a quorum holds, the unfinished
// writes are all that the other node has to see. After an error it has to ask again.
func (c *Coordinator) GiveLead(to ring.NodeID, r *owner.Request) (answers []owner.Answer, writes []UnfinishedWrite, err error) {
	c.expect(c.peerOf(to))
	answers = c.Step(owner.Event{Kind: owner.Asked, Node: to, Request: r, Travel: c.travel()}).Answers
	given := make(map[ring.Partition]bool)
	for i, p := range r.Partitions {
		given[p] = answers[i] != owner.Later
	}
	size := 0
	_, all := c.pending.all()
	for _, w := range all {
		if w, ok := w.(replicator); ok {
			writes, size = w.handOver(given, r.Stamp, writes, size)
		}
	}
	if size > maxUnfinished {
		return nil, nil, errUnfinished
	}
	return answers, writes, nil
}

// StopLeading gives up all leads for good, and waits until the writes and transactions that have begun are
// over. It must be called before the node tells others that it stops.
func (c *Coordinator) StopLeading(ctx context.Context) error {
	c.mu.Lock()
	if v := c.view.Load(); v != nil {
		leaving := *v
		leaving.leaving = true
		c.view.Store(&leaving)
	}
	c.mu.Unlock()
	c.Step(owner.Event{Kind: owner.Stop})
	replicates := func(w waiter) bool { _, yes := w.(replicator); return yes }
	for ; ctx.Err() == nil; time.Sleep(tick) {
		if c.own.HasHolds() || c.txns.open.Load() > 0 {
			continue
		}
		if _, all := c.pending.all(); !slices.ContainsFunc(all, replicates) {
			return nil
		}
	}
	return ctx.Err()
}

// ChangedSince reports whether this node's ring gives a partition other replicas, or another move,
// than it had in an epoch; see EpochOf.
func (c *Coordinator) ChangedSince(p ring.Partition, epoch ring.Epoch) bool {
	v := c.view.Load()
	return v != nil && int(p) < len(v.since) && v.since[p] > epoch
}

// Heartbeat says that this process is running. It has to be called well within owner.PauseAfter.
func (c *Coordinator) Heartbeat() {
	c.Step(owner.Event{Kind: owner.Beat})
	c.beats.Add(1)
	c.watchJournals()
	if c.tellBypasses() || c.syncer.due.Load() {
		c.o.EndTurn()
	}
}

// Pauses returns how often this process has paused, up to now.
func (c *Coordinator) Pauses() uint64 { return c.PausesAt(time.Now()) }

// PausesAt is Pauses for a caller that has read the clock. The zero time counts only noticed pauses.
func (c *Coordinator) PausesAt(now time.Time) uint64 {
	if !now.IsZero() {
		c.noticePause(now)
	}
	return c.own.Pauses()
}

// noticePause comes before each write, which may run before the first Heartbeat after a pause.
func (c *Coordinator) noticePause(now time.Time) {
	if c.own.IsBeatLate(now) {
		c.Step(owner.Event{Kind: owner.Beat})
	}
}
