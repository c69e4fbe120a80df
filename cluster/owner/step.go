package owner

import (
	"slices"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// Kind is the kind of an event. The package comment says what each one does.
type Kind uint8

// The kinds of events, with the fields that they use.
const (
	Ring     Kind = iota // Layout
	PeerLost             // Node
	PeerBack             // Node, which counts as avoided until Prompt
	Avoided              // Node, which may be this one
	Prompt               // Node, which may be this one
	Outlier              // Node, which may be this one
	Well                 // Node, which may be this one
	Beat                 // Lease; comes well within liveness.PauseAfter
	Stale                // Partition
	StandIn              // Partition
	Bypass               // Partition
	Emptied              // Partition
	Wanted               // Partition, Waiter
	Timer                // Stamp
	Asked                // Node, Request, Travel
	Stop
	Deposed  // Partition
	Elected  // Partition, OthersRan
	Answered // Node, Request, Answers
	Filled   // Partition
	CaughtUp // Partition
	Compared // Partition, Count
	Equal    // Partition, Count
	kinds
)

// Event is something that has happened.
type Event struct {
	Kind      Kind
	Partition ring.Partition
	Count     uint32 // of disturbances, before the comparison began
	OthersRan bool   // operations may have run at another node
	Node      ring.NodeID
	Waiter    uint64        // names the operation in Actions.Wake
	Stamp     hlc.Timestamp // the present time
	Travel    time.Duration // is added to Patience, for operations that use distant nodes
	Lease     time.Duration // the longest pause from now on in which no peer can find this node lost
	Layout    *Layout
	Request   *Request
	Answers   []Answer // one for each partition of the request
}

// Layout is what the table has to know of a ring.
type Layout struct {
	Epoch      ring.Epoch
	Members    []ring.NodeID // without those that are removed
	Partitions []Placement
	// Locals has, by partition, the replicas in this node's data centre if they have a lead of their own. It is nil
	// if none have. Replacing is not set.
	Locals []Placement
}

// Actions are what the caller of Step has to do.
type Actions struct {
	Wake    []uint64  // operations that have to be admitted again
	Asks    []Ask     // each of them ends with an event Answered
	Answers []Answer  // to Asked. The caller adds the unfinished writes of the leads that are given up.
	Due     time.Time // when the next Timer has to come, unless it is zero
}

// Step applies an event. It is the only way to change the lead or the trust.
func (t *Table) Step(now time.Time, e Event) (a Actions) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch e.Kind {
	case Ring:
		t.follow(now, e.Layout, &a)
	case PeerLost, PeerBack:
		t.reconnect(now, e.Node, &a)
	case Avoided, Prompt:
		// Writes that others ran in place of this node may still be on the way when it is prompt again.
		if t.prompt[e.Node] = e.Kind == Prompt; e.Kind == Avoided || e.Node == t.o.Self {
			t.unsettleShared(e.Node)
		}
	case Outlier, Well:
		if t.outliers[e.Node] = e.Kind == Outlier; e.Kind == Outlier && !t.hasElections() {
			t.passOver(now, e.Node, &a)
		}
	case Beat:
		t.beat(now, e.Lease, &a)
	case Timer:
		t.ask(now, e.Stamp, &a)
	case Asked:
		t.asked(now, e, &a)
	case Answered:
		t.answered(now, e, &a)
	case Stop:
		t.stopped = true
		t.abandonAll(now, &a)
	default:
		if s := t.at(e.Partition); s != &t.none {
			t.stepOne(now, s, e, &a)
		}
	}
	return a
}

// passOver takes the leads from an outlier. Its successor asks for them at once: the answer may take as long as a
// silence, and the first operation that needs one of them would wait for that.
func (t *Table) passOver(now time.Time, outlier ring.NodeID, a *Actions) {
	if outlier == t.o.Self {
		t.abandonAll(now, a)
		return
	}
	for _, s := range t.all {
		mayHaveIt := s.state == idle && s.isAt(outlier) && !t.isInGoodHands(s)
		if mayHaveIt && t.takesBack(s) && !t.stopped {
			s.state, a.Due = wanted, now
		}
	}
}

func (t *Table) abandonAll(now time.Time, a *Actions) {
	for _, s := range t.all {
		s.abandon(now, a)
	}
}

// stepOne applies an event of one partition.
func (t *Table) stepOne(now time.Time, s *partition, e Event, a *Actions) {
	switch e.Kind {
	case StandIn:
		if t.hasElections() && s.has(leads) {
			return // all nodes send their writes to the leader, whatever its place in the list
		}
		fallthrough
	case Stale:
		t.withLocal(e.Partition, func(s *partition) { s.unsettle(0) })
	case Bypass:
		s.disturbances.Add(1)
	case Emptied:
		t.withLocal(e.Partition, func(s *partition) { s.unsettle(0) })
		s.set(lacksPast, true)
	case Filled:
		s.set(lacksPast, false)
	case CaughtUp:
		s.set(lacksLatest, false)
	case Compared:
		t.compared(e.Partition, e.Count)
	case Equal:
		s.equal(e.Count)
	case Elected:
		t.elect(now, s, e.OthersRan, a)
	case Deposed:
		s.abandon(now, a)
	case Wanted:
		t.want(now, s, e.Waiter, a)
	}
}

// follow adopts a ring.
func (t *Table) follow(now time.Time, l *Layout, a *Actions) {
	parts, members := *t.parts.Load(), t.members
	if len(parts) != len(l.Partitions) {
		parts = halve(now, parts, len(l.Partitions), a)
		defer t.parts.Store(&parts)
	}
	t.epoch, t.members = l.Epoch, l.Members
	for p, is := range l.Partitions {
		t.place(now, &parts[p], is, members, a)
	}
	t.followLocals(now, l, parts, members, a)
}

// place gives a partition the replicas of a new ring. members are those of the ring before.
func (t *Table) place(now time.Time, s *partition, is Placement, members []ring.NodeID, a *Actions) {
	was, rivals := s.place, s.rivals(t.o.Self, members)
	s.place = is
	switch isNew := was.Replicas == nil || was.Since != is.Since; {
	case isNew && is.Replacing:
		s.unsettle(lacksLatest)
	case isNew:
		s.set(lacksLatest, false)
	}
	if was.Replicas == nil || !slices.Equal(was.Replicas, is.Replicas) {
		s.unsettle(0) // another node may have been the soft primary
	}
	s.set(hasCopies, len(is.Replicas) > 1)
	s.noteFormer(was)
	switch {
	case !s.isAt(t.o.Self): // no node asks this one any more, and it may become a replica again
		s.abandon(now, a)
	case !slices.Equal(rivals, t.noteRivals(s)):
		t.askAgain(now, s, a)
	}
}

// reconnect handles a node that is lost or back. Each of the two nodes may have taken leads without asking
// the other one, and may have written without it. An outlier ends its own leads then, so those of others can
// stay. To get them again, they would have to wait for the outlier.
func (t *Table) reconnect(now time.Time, id ring.NodeID, a *Actions) {
	t.prompt[id] = false
	if t.unsettleShared(id); t.hasElections() {
		return
	}
	for _, s := range t.all {
		switch {
		case !slices.Contains(s.writers(), id) && !slices.Contains(s.former, id):
		case t.outliers[id] && t.isInGoodHands(s):
			s.unsettle(inherited)
		default:
			s.end(now)
			t.askAgain(now, s, a)
		}
	}
}

// beat notices a pause of the process. If that has outlasted the lease, other nodes may have taken the leads without asking.
func (t *Table) beat(now time.Time, lease time.Duration, a *Actions) {
	// The monotonic clock stands still while the machine sleeps.
	late := max(now.Sub(t.lastBeat), now.Round(0).Sub(t.lastBeat.Round(0)))
	if !t.lastBeat.IsZero() && late > liveness.PauseAfter {
		t.pauses.Add(1)
		t.resumedAt.Store(new(now))
		if late > t.lease {
			t.lapse(now, a)
		}
	}
	if late > 0 { // the caller may have read the clock before another one
		t.lastBeat, t.lease = now, lease
		t.beatAt.Store(now.UnixNano())
	}
}

// lapse follows a pause in which other nodes can have found this one lost.
func (t *Table) lapse(now time.Time, a *Actions) {
	if t.unsettleShared(t.o.Self); !t.hasElections() {
		t.revokeAll(now, a)
	}
}

// revokeAll ends all leads, and makes their grants Lost.
func (t *Table) revokeAll(now time.Time, a *Actions) {
	for _, s := range t.all {
		s.end(now)
		for w := s; w != nil; w = w.whole {
			w.endEra(true)
		}
		t.askAgain(now, s, a)
	}
}

// RanFor returns for how long the process has run without a pause. It takes no lock.
func (t *Table) RanFor(now time.Time) time.Duration {
	if t.IsBeatLate(now) {
		return 0
	}
	return now.Sub(*t.resumedAt.Load())
}

// IsBeatLate reports whether a Beat would find a pause. A write may run before the first Beat after one.
func (t *Table) IsBeatLate(now time.Time) bool {
	last := t.beatAt.Load()
	return last != 0 && now.UnixNano()-last > int64(liveness.PauseAfter)
}

// Pauses returns how often the process has paused.
func (t *Table) Pauses() uint64 { return t.pauses.Load() }

// PausesAt is Pauses, with the one that a Beat would find now. It takes no lock.
func (t *Table) PausesAt(now time.Time) uint64 {
	before := t.pauses.Load()
	if t.IsBeatLate(now) {
		return before + 1
	}
	return t.pauses.Load()
}
