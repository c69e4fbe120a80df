package owner

import (
	"slices"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/invariant"
)

// lead is this node's part in the lead of one partition.
type lead struct {
	state     leadState
	changed   time.Time // when the lead last came or went
	notBefore time.Time // this node does not ask for it earlier
	waiters   []uint64
	lingers   bool // it has ended only because another node has asked, which waits for its grants

	// Of the latest request:
	round        uint64
	stamp        hlc.Timestamp
	missing      []ring.NodeID // have not answered
	refused      bool          // a node has answered Later
	repeats      bool          // a node has answered Later to the request before
	othersRan    bool          // operations may have run elsewhere; each node says that only once
	skipsOutlier bool          // see isInGoodHands

	declined    hlc.Timestamp // of the last request of an outlier; see mayBeOutdated
	ran         bool          // operations may have run here
	informed    []ring.NodeID // know that
	holder      ring.NodeID   // has last asked for the lead; 0 if it is not known who has it
	holderEpoch ring.Epoch    // of that node's ring
	former      []ring.NodeID // may have the lead by an older ring; see noteFormer
}

type leadState uint8

const (
	idle    leadState = iota // another node may have the lead
	wanted                   // this node will ask for it
	asking                   // it has asked, and comes before some other nodes
	holding                  // it has the lead
)

const (
	// Patience is how long the next holder of a lead waits for the grants that are held. It suffices for a
	// transaction on near nodes, and leaves the waiting writes half of their time.
	Patience = 500 * time.Millisecond
	// minHold is how long a node keeps the lead at least, so that the operations that have waited get their
	// grants.
	minHold = 20 * time.Millisecond
	// again is the time after which a node that has answered Later is asked again.
	again = 5 * time.Millisecond
)

// Request asks a node to give up the leads of partitions.
type Request struct {
	Stamp      hlc.Timestamp // the earlier of two requests comes first
	Epoch      ring.Epoch    // of the ring of the node that asks
	Partitions []ring.Partition
	round      uint64
}

// Ask is a request for one node.
type Ask struct {
	Node ring.NodeID
	Request
}

// Answer is what a node says about one lead. Messages carry these numbers.
type Answer = byte

// The answers.
const (
	Unused Answer = iota // it is given up, and no operation has run since the last answer
	Used                 // it is given up, and operations may have run; also stands for a node that is away
	Later                // it is not given up
)

// rule is a rule of the lead that a test leaves out, to prove that its search finds the fault.
type rule uint8

const (
	breakTies    rule = iota + 1 // of two requests with one stamp, one comes first
	answerAtOnce                 // no answer waits for a lead that the node is getting itself
	askOn                        // a node that comes before others goes on asking
)

func (t *Table) breaks(r rule) bool { return invariant.Enabled && t.broken == r }

// Lead returns how often this node got or lost the lead of a partition, and whether it has it or needs none.
func (t *Table) Lead(p ring.Partition) (count uint32, held bool) { return t.at(p).leadCount() }

func (s *partition) leadCount() (count uint32, held bool) {
	word := s.word.Load()
	return word / leadUnit, word&leads != 0 || word&hasRivals == 0
}

// LeadForTerm is Lead, except that a lead counts as held while its next holder waits for its grants. Their
// operations need a term to end. Without one they would wait for a new lead, which waits for them.
func (t *Table) LeadForTerm(p ring.Partition) (count uint32, held bool) {
	return t.leadForTerm(t.at(p))
}

func (t *Table) leadForTerm(s *partition) (count uint32, held bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if count, held = s.leadCount(); !held && s.lingers && uint32(s.holds.Load()) > 0 {
		return count - 1, true
	}
	return count, held
}

// Holder returns the node that had better run the operations of a partition because it has the lead, or 0.
// The first replica takes the lead back. Others do not, because each node judges for itself which nodes
// answer promptly, and the lead would go to and fro. All nodes agree on outliers, so those are left out.
func (t *Table) Holder(p ring.Partition) ring.NodeID {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.at(p); s.state == idle && !t.takesBack(s) && !t.outliers[s.holder] {
		return s.holder
	}
	return 0
}

// IsRefused reports whether this node asks for a lead, and a node has answered Later.
func (t *Table) IsRefused(p ring.Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.at(p)
	return s.state == asking && (s.refused || s.repeats)
}

// AwaitsOnlyOutliers reports whether this node asks for a lead, and all answers that are missing are those of outliers.
func (t *Table) AwaitsOnlyOutliers(p ring.Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	missing := t.at(p).missing
	return len(missing) > 0 && !slices.ContainsFunc(missing, func(id ring.NodeID) bool { return !t.outliers[id] })
}

func (t *Table) takesBack(s *partition) bool {
	first := slices.IndexFunc(s.place.Replicas, func(id ring.NodeID) bool { return !t.outliers[id] })
	return first >= 0 && s.place.Replicas[first] == t.o.Self && t.epoch >= s.holderEpoch
}

// isInGoodHands reports whether a node that is no outlier has the lead, or has last asked for it. That node has told
// the outlier to give it up.
func (t *Table) isInGoodHands(s *partition) bool {
	return s.state == holding || s.holder != 0 && !t.outliers[s.holder]
}

// rivals returns the members that may have the lead, without this node.
func (s *partition) rivals(self ring.NodeID, members []ring.NodeID) []ring.NodeID {
	ids := slices.DeleteFunc(slices.Concat(s.writers(), s.former), func(id ring.NodeID) bool {
		return id == self || !slices.Contains(members, id)
	})
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (t *Table) noteRivals(s *partition) []ring.NodeID {
	ids := s.rivals(t.o.Self, t.members)
	s.set(hasRivals, len(ids) > 0)
	return ids
}

// noteFormer notes the nodes that have left a partition, and may not know the new ring yet. They may have the
// lead, or still hold grants. A partner has neither once this node has got the lead beside it.
func (s *partition) noteFormer(was Placement) {
	var left []ring.NodeID
	if len(was.Replicas) > len(s.place.Replicas) {
		left = was.Replicas
	} else if was.Partner != 0 && s.state != holding {
		left = []ring.NodeID{was.Partner}
	}
	for _, id := range left {
		if !s.isAt(id) && !slices.Contains(s.former, id) {
			s.former = append(s.former, id)
		}
	}
}

// want lets an operation wait for the lead. At a node that is no replica it waits for the next ring.
func (t *Table) want(now time.Time, s *partition, waiter uint64, a *Actions) {
	if s.state == holding || t.stopped {
		a.Wake = append(a.Wake, waiter)
		return
	}
	if !s.isAt(t.o.Self) {
		return
	}
	if s.waiters = append(s.waiters, waiter); s.state == idle {
		s.state, a.Due = wanted, now
	}
}

// awaitsTimer reports whether the next request for the lead has still to be made.
func (s *partition) awaitsTimer() bool {
	return s.state == wanted || s.state == asking && len(s.missing) == 0
}

// ask makes the requests that are due. It adds the leads that this node will want next, because a node
// mostly loses all its leads together.
func (t *Table) ask(now time.Time, stamp hlc.Timestamp, a *Actions) {
	anyDue := false
	for _, s := range t.all {
		anyDue = anyDue || s.awaitsTimer() && !now.Before(s.notBefore)
	}
	t.rounds++
	for p, s := range t.all {
		isNext := s.state == idle && s.has(hasRivals) && t.takesBack(s)
		switch early := now.Before(s.notBefore); {
		case s.awaitsTimer() && early:
			if a.Due.IsZero() || s.notBefore.Before(a.Due) {
				a.Due = s.notBefore
			}
		case early:
		case s.awaitsTimer(), isNext && anyDue && t.prompt[t.o.Self]:
			if s.repeats = s.state == asking; !s.repeats { // a request that is repeated keeps its place before later ones
				s.stamp, s.skipsOutlier = stamp, t.isInGoodHands(s)
			}
			s.state, s.round, s.refused, s.holder = asking, t.rounds, false, 0
			s.missing = slices.DeleteFunc(s.rivals(t.o.Self, t.members), func(id ring.NodeID) bool { return s.skipsOutlier && t.outliers[id] })
			for _, id := range s.missing {
				a.ask(id, p, Request{Stamp: s.stamp, Epoch: t.epoch, round: t.rounds})
			}
			t.conclude(now, s, a)
		}
	}
}

// ask adds a partition to the request that a node gets with the same stamp.
func (a *Actions) ask(id ring.NodeID, p ring.Partition, empty Request) {
	i := slices.IndexFunc(a.Asks, func(ask Ask) bool { return ask.Node == id && ask.Stamp == empty.Stamp })
	if i < 0 {
		i, a.Asks = len(a.Asks), append(a.Asks, Ask{id, empty})
	}
	a.Asks[i].Partitions = append(a.Asks[i].Partitions, p)
}

func (t *Table) answered(now time.Time, e Event, a *Actions) {
	for i, p := range e.Request.Partitions {
		s := t.at(p)
		at := slices.Index(s.missing, e.Node)
		if at < 0 || s.round != e.Request.round {
			continue
		}
		s.missing = slices.Delete(s.missing, at, at+1)
		s.refused = s.refused || e.Answers[i] >= Later
		s.othersRan = s.othersRan || e.Answers[i] == Used
		if at := slices.Index(s.former, e.Node); at >= 0 && e.Answers[i] == Unused { // Used may stand for no answer
			s.former = slices.Delete(s.former, at, at+1)
		}
		t.conclude(now, s, a)
	}
}

// conclude takes the lead once all nodes have given it up.
func (t *Table) conclude(now time.Time, s *partition, a *Actions) {
	switch {
	case len(s.missing) > 0:
	case s.refused:
		s.notBefore = now.Add(again)
		a.Due = s.notBefore
	default:
		t.take(now, s, a)
	}
}

func (t *Table) take(now time.Time, s *partition, a *Actions) {
	if s.othersRan {
		s.unsettle(inherited)
	}
	a.Wake = append(a.Wake, s.waiters...)
	s.lead = lead{state: holding, changed: now, ran: true, holderEpoch: s.holderEpoch, former: s.former}
	s.word.Add(leadUnit + leads)
	t.noteRivals(s)
}

// asked answers a request of another node.
func (t *Table) asked(now time.Time, e Event, a *Actions) {
	from, r := e.Node, e.Request
	contests := func(p ring.Partition) bool { return t.comesFirst(t.at(p), from, r.Stamp) }
	if t.breaks(answerAtOnce) && slices.ContainsFunc(r.Partitions, contests) {
		return
	}
	a.Answers = make([]Answer, len(r.Partitions))
	for i, p := range r.Partitions {
		s := t.at(p)
		size := len(*t.parts.Load())
		isHalf := s == &t.none && r.Epoch > t.epoch && size > 0 // of a doubling that this node has missed
		if isHalf {
			s = t.at(p&localBit | PartitionOf(p)%ring.Partition(size))
		}
		isFresh := s.state == holding && now.Sub(s.changed) < minHold
		switch {
		case s == &t.none:
		case s.place.Since > r.Epoch, isFresh, contests(p):
			a.Answers[i] = Later
		case t.mayBeOutdated(s, from, r):
			a.Answers[i], s.declined = Later, r.Stamp
		case isHalf: // the other node has to hear of the operations again when it asks for the other half
			a.Answers[i], s.informed = max(s.giveUp(now, from, r.Epoch, Patience+e.Travel, a), Used), nil
		case s.isAt(t.o.Self) && t.abstains(p):
			a.Answers[i] = max(s.giveUp(now, from, r.Epoch, Patience+e.Travel, a), Used)
		default:
			a.Answers[i] = s.giveUp(now, from, r.Epoch, Patience+e.Travel, a)
		}
	}
}

// mayBeOutdated reports whether a request has to be repeated before it takes a lead from this node. That of an outlier
// may have been under way for seconds, and the lead would need as long to return. It repeats only those that it still has.
func (t *Table) mayBeOutdated(s *partition, from ring.NodeID, r *Request) bool {
	return t.outliers[from] && s.state != idle && s.declined != r.Stamp
}

// comesFirst reports whether this node asks for a lead, and need not yield to another request. The first
// replica comes first, then the earlier request, then that of the lower node id.
func (t *Table) comesFirst(s *partition, other ring.NodeID, stamp hlc.Timestamp) bool {
	switch here, there := s.beginsWith(t.o.Self), s.beginsWith(other); {
	case s.state != asking:
		return false
	case here != there:
		return here
	case s.stamp != stamp:
		return s.stamp < stamp
	}
	return t.o.Self < other || t.breaks(breakTies)
}

// giveUp gives a lead to another node as soon as no grant is held. This node does not ask for the lead
// again before the other one has had it. Otherwise a busy first replica would never let it go.
func (s *partition) giveUp(now time.Time, to ring.NodeID, epoch ring.Epoch, patience time.Duration, a *Actions) Answer {
	notBefore, lingers := s.notBefore, s.lingers
	if s.state == holding {
		notBefore, lingers = now.Add(patience), true
	}
	s.abandon(now, a)
	s.holder, s.holderEpoch, s.notBefore = to, epoch, notBefore
	if !s.endEras(now, patience) {
		s.lingers = lingers
		return Later
	}
	if soon := now.Add(minHold); soon.Before(notBefore) {
		s.notBefore = soon
	}
	if !s.ran || slices.Contains(s.informed, to) {
		return Unused
	}
	s.informed = append(s.informed, to)
	return Used
}

// end ends the lead, and forgets who has it.
func (s *partition) end(now time.Time) {
	if s.holder, s.notBefore, s.lingers = 0, (time.Time{}), false; s.state == holding {
		s.state, s.changed = idle, now
		s.word.Add(leadUnit - leads)
	}
}

// abandon ends the lead, or the request for it. The operations that wait decide again where they run.
func (s *partition) abandon(now time.Time, a *Actions) {
	s.end(now)
	s.dropAnswers()
	a.Wake = append(a.Wake, s.waiters...)
	s.state, s.waiters = idle, nil
}

// askAgain begins a request anew whose answers prove nothing any more.
func (t *Table) askAgain(now time.Time, s *partition, a *Actions) {
	switch {
	case s.state == idle, s.state == holding:
	case t.breaks(askOn) && len(s.waiters) == 0:
		s.round = 0
	default:
		s.dropAnswers()
		s.state, a.Due = wanted, now
	}
}

// dropAnswers ignores the answers that are still missing. One of them may say Used.
func (s *partition) dropAnswers() {
	s.othersRan, s.missing = s.othersRan || len(s.missing) > 0, nil
}
