package replog

import (
	"slices"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/rpc/wire"
)

// A trip is some entries on their way from the leader to their commit. It costs each replica a flush and several wakeups,
// however few its entries are. So a busy leader whose trips are short saves trips:
//
//   - It has one trip under way at a time. Later entries wait for its commit, and then leave together. They would have
//     waited for the end of that flush anyway.
//   - After that commit they also wait while the event loop finds more input, for at most as long as the trip has taken. The
//     clients that have just got their replies then share the next flush.
//   - Of two followers, only the one that is further ahead gets each trip at once. The other one gets many in one piece.
//     That needs the leader's own disk, so it ends while that is slower than both.
//
// A trip that is late ends all this until its commit. Reads, and all that a peer asks for, wait for no trip.

const (
	// briskTrip bounds the flush and the round trip of a follower that is near and has a fast disk. Others lose more by a wait
	// than they save. The follower judges that, because a busy leader is slow to notice the end of a trip. Load makes flushes
	// longer too, so one acknowledgement with flagBrisk counts for briskTicks.
	briskTrip  = 3 * time.Millisecond
	briskTicks = 100
	flagBrisk  = wire.Idle
	// busyEntries is how many entries between two ticks make a log busy.
	busyEntries = 5
	// promptTicks is for how long a follower stays the prompt one, unless a trip is late. Steady work takes it fewer wakeups.
	promptTicks = 10
	// lateTrip is what a follower or a disk that hangs can cost a write. A busy processor rarely delays a trip as much.
	lateTrip = 25 * time.Millisecond
)

// pace is what a leader knows of its trips. Log.mu guards it.
type pace struct {
	last        raft.Index // the last entry of the trip that is timed, or 0
	written     uint64     // disk.written before that trip
	began       time.Time
	gatherUntil time.Time   // after the last trip
	late        *time.Timer // fires lateTrip after began, while isSaving
	ticked      raft.Index  // the commit index at the last tick

	isSaving  bool
	isLagging bool  // the last trip has ended without the leader's disk
	isHurried bool  // the next round has something that must not wait
	prompt    *peer // the follower that gets each trip at once
	promptFor int   // ticks
}

func (p *pace) init() {
	p.late = time.NewTimer(lateTrip)
	p.late.Stop()
}

// paceFlags returns those of a message for a peer.
func (l *Log) paceFlags(p *peer) wire.Flags {
	isBrisk := l.driver.flushTook+l.o.Transport.Distance(p.id) <= briskTrip
	return wire.Flags(bit(isBrisk, byte(flagBrisk)))
}

// noteStored follows an acknowledgement. The caller holds mu.
func (l *Log) noteStored(by *peer, stored raft.Index) {
	if stored > by.stored && by.flags&flagBrisk != 0 {
		by.briskUntil = l.set.ticks.Load() + briskTicks
	}
	by.stored = stored
}

// isBrisk reports whether the last flagBrisk of a peer still counts. The caller holds mu.
func (l *Log) isBrisk(p *peer) bool { return l.set.ticks.Load() < p.briskUntil }

// isBusy reports whether the trips since the last tick are worth saving. The caller holds mu.
func (l *Log) isBusy() bool {
	brisk, followers := 1, l.named() // the leader is brisk
	for _, follower := range followers {
		brisk += int(bit(l.isBrisk(follower), 1))
	}
	isNear := len(followers) > 0 && 2*brisk > len(followers)+1
	return isNear && l.node.IsServing() && l.node.Commit() >= l.pace.ticked+busyEntries
}

// holdsRound reports whether a round leaves the node's output for the end of a trip. The caller holds mu.
func (l *Log) holdsRound() bool {
	p := &l.pace
	if !l.node.IsServing() {
		p.last, p.isSaving = 0, false
		return false
	}
	if p.last != 0 && p.last <= l.node.Commit() {
		now := time.Now()
		p.last, p.gatherUntil = 0, now.Add(min(now.Sub(p.began), briskTrip))
		if p.isLagging = l.disk.finished <= p.written; !p.isSaving && l.isBusy() {
			p.isSaving, p.prompt = true, l.furthest()
		}
	}
	hasLaterEntries := p.last != 0 && l.lastProposed() > p.last // without them, the news of the leader's flush may leave
	return p.isSaving && !p.isHurried && hasLaterEntries
}

// gathers reports whether the next trip waits for more input. It does not if a follower's client waits for the news of the last
// commit. The caller holds mu, and has the driver.
func (l *Log) gathers() bool {
	p := &l.pace
	if !p.isSaving || p.isHurried || slices.ContainsFunc(l.named(), func(f *peer) bool { return f.interest.isWaiting() }) {
		return false
	}
	return time.Now().Before(p.gatherUntil)
}

// beginTrip comes before a round takes the node's output. The caller holds mu.
func (l *Log) beginTrip() {
	p := &l.pace
	if p.isHurried = false; p.last == 0 && l.node.IsServing() && l.lastProposed() > l.node.Commit() {
		if p.last, p.written, p.began = l.lastProposed(), l.disk.written, time.Now(); p.isSaving {
			p.late.Reset(lateTrip)
		}
	}
}

// spared returns the follower whose entries may wait in this round, or nil. The caller holds mu.
func (l *Log) spared() *peer {
	p, followers := &l.pace, l.named()
	switch {
	case !p.isSaving || p.isLagging || len(followers) != 2:
		return nil
	case p.prompt == followers[0]:
		return followers[1]
	}
	return followers[0]
}

// endIfLate follows the timer of a trip.
func (l *Log) endIfLate() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := &l.pace; p.isSaving && p.last > l.node.Commit() && time.Since(p.began) >= lateTrip {
		p.isSaving = false
		l.node.Repeat() // its probes take along what waits for a follower
		l.markDue()
	}
}

// reviewPace follows each tick. The caller holds mu.
func (l *Log) reviewPace() {
	p := &l.pace
	if p.isSaving = l.isBusy(); p.isSaving && p.last != 0 {
		p.late.Reset(lateTrip - time.Since(p.began))
	}
	if p.promptFor--; p.promptFor <= 0 {
		p.prompt, p.promptFor = l.furthest(), promptTicks
	}
	p.ticked, p.isHurried = l.node.Commit(), true
}

// furthest returns the follower that has stored most. Of equal ones that is a brisk one, or else the prompt one. The caller holds mu.
func (l *Log) furthest() *peer {
	first, followers := l.pace.prompt, l.named()
	if !slices.Contains(followers, first) {
		first = nil
	}
	for _, follower := range followers {
		switch {
		case first == nil, follower.stored > first.stored:
			first = follower
		case follower.stored == first.stored && l.isBrisk(follower) && !l.isBrisk(first):
			first = follower
		}
	}
	return first
}
