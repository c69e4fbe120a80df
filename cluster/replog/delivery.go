package replog

import (
	"sync"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
)

// Delivery follows the entries that a node has proposed on their way to a group of replicas, such as a data centre. No entry has
// a time, so each question notes how far the logs are. The zero value knows nothing.
type Delivery struct {
	// NeedsAll asks for each replica of the group that can be reached and has no hole. Otherwise any one suffices.
	NeedsAll bool

	mu      sync.Mutex
	samples map[ring.Partition]sample // guarded by mu
}

// sample says that the group has all entries from before a time. It has those from before takenAt too, once it has an index.
type sample struct {
	before, takenAt time.Time
	index           raft.Index
}

// UpTo returns a time before which the group has all that this node has proposed.
func (d *Delivery) UpTo(s *Set, isInGroup func(ring.NodeID) bool) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.samples == nil {
		d.samples = make(map[ring.Partition]sample)
	}
	now := time.Now()
	upTo := now
	for _, l := range s.All() {
		last := d.samples[l.Partition()]
		switch own, delivered := l.delivered(isInGroup, d.NeedsAll); {
		case delivered >= own:
			last = sample{now, now, own}
		case delivered >= last.index:
			last = sample{last.takenAt, now, own}
		}
		if d.samples[l.Partition()] = last; last.before.Before(upTo) {
			upTo = last.before
		}
	}
	return upTo
}

// delivered returns the last entry that this node may have proposed, and the one up to which a group has the effects.
func (l *Log) delivered(isInGroup func(ring.NodeID) bool, needsAll bool) (own, delivered raft.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if own = l.proposed.Index; l.node.Outcome(l.proposed) == raft.Replaced {
		own = l.node.Commit()
	}
	own = max(own, min(l.foundUpTo, l.node.Commit()))
	hasMembers, isKnown := false, false
	for _, p := range l.named() {
		if !isInGroup(p.id) {
			continue
		}
		switch hasMembers = true; {
		case !needsAll:
			delivered = max(delivered, p.holds.upTo)
		case p.holds.hasHole, !l.o.Transport.Reaches(p.id):
		case !isKnown, p.holds.upTo < delivered:
			delivered, isKnown = p.holds.upTo, true
		}
	}
	if !hasMembers {
		return own, own
	}
	if delivered < own && !l.node.IsServing() { // only a leader hears from the others by itself
		l.isSurveyDue.Store(true)
		signal(l.wakeMender)
	}
	return own, delivered
}

// holding is what another replica has last said of itself.
type holding struct {
	upTo    raft.Index // it has had the effects up to there, in its store or in its log
	hasHole bool
}

func (h *holding) note(upTo raft.Index, hasHole bool) {
	if h.hasHole = hasHole; !hasHole {
		h.upTo = max(h.upTo, upTo)
	}
}

// noteCopies takes the result of a survey.
func (l *Log) noteCopies(copies []raft.Copy) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range copies {
		if p := l.roster.Load().find(c.ID); p != nil {
			p.holds.note(c.Applied, c.Hole != 0)
		}
	}
}
