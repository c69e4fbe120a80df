package consensus

import (
	"slices"

	"kvstore/cluster/ring"
)

// outcome is the state of a round after an answer.
type outcome uint8

const (
	waiting outcome = iota // more answers are needed
	// agreed means that enough voters have answered Yes: the promises to a Prepare, the decision to
	// an Accept, the stored ring to a Learn.
	agreed
	outbid     // another attempt has a higher ballot
	superseded // a newer ring than the base was chosen
	hopeless   // too few voters are left that could answer Yes
)

// round is one attempt to decide on the successor of a ring, without clocks, goroutines and
// connections. It returns the requests to send and their receivers, and takes the answers.
type round struct {
	base   *ring.Ring
	ballot Ballot
	forced bool
	asking Kind
	value  *ring.Ring // the ring to accept, and then to learn
	// voters get the request, and quorum of them must answer Yes.
	voters []ring.NodeID
	quorum int
	// nextVoters, if not nil, are the voters of the next ring, of which a majority must answer Yes
	// too. Those that do not vote in the present ring count as Yes.
	nextVoters []ring.NodeID
	replies    map[ring.NodeID]bool // answers so far: whether a voter answered Yes
	reached    bool                 // agreed was returned already

	// pending is the accepted ring with the highest ballot that any promise has reported. It may
	// have been chosen.
	pending   *ring.Ring
	pendingAt Ballot
	highest   Ballot     // highest ballot that any voter has promised
	newer     *ring.Ring // ring of a Superseded answer
}

// newRound starts an attempt with the request for promises.
func newRound(base *ring.Ring, b Ballot) *round {
	r := &round{base: base, ballot: b, highest: b}
	r.ask(Prepare, base.Voters())
	return r
}

// newForced starts an attempt in which all given members have to agree.
func newForced(base *ring.Ring, b Ballot, members []ring.NodeID) *round {
	r := &round{base: base, ballot: b, highest: b, forced: true}
	r.ask(Prepare, members)
	return r
}

// newRemoval is newRound for a ring without some of the present voters.
func newRemoval(base, value *ring.Ring, b Ballot) *round {
	r := newRound(base, b)
	r.nextVoters = value.Voters()
	return r
}

// changeable reports whether the voters that have promised could also decide on the successor of
// value. Otherwise no node could change that ring any more. Only removed voters can make a
// difference.
func (r *round) changeable(value *ring.Ring) bool {
	rest := value.Voters()
	goes := slices.ContainsFunc(r.base.Voters(), func(id ring.NodeID) bool { return !slices.Contains(rest, id) })
	return !goes || r.countYes(rest) > len(rest)/2
}

// countYes returns how many of the next ring's voters have answered Yes, or do not vote in the
// present ring.
func (r *round) countYes(rest []ring.NodeID) (count int) {
	for _, id := range rest {
		if r.replies[id] || !slices.Contains(r.voters, id) {
			count++
		}
	}
	return count
}

// propose starts the Accept phase. It requires the voters' promises. If there is a pending ring,
// value must be that.
func (r *round) propose(value *ring.Ring) {
	r.value, r.nextVoters = value, nil
	r.ask(Accept, r.voters)
}

// announce starts the Learn phase, which ends when a majority of the chosen ring's voters has
// stored it.
func (r *round) announce() {
	r.forced = false
	r.ask(Learn, r.value.Voters())
}

func (r *round) ask(k Kind, voters []ring.NodeID) {
	r.asking, r.voters, r.replies, r.reached = k, voters, make(map[ring.NodeID]bool, len(voters)), false
	r.quorum = len(voters)/2 + 1
	if r.forced {
		r.quorum = len(voters)
	}
}

// request returns the request of the present phase.
func (r *round) request() Request {
	if r.asking == Learn {
		return Request{Kind: Learn, Ring: r.value}
	}
	q := Request{Kind: r.asking, Forced: r.forced, Base: BaseOf(r.base), Ballot: r.ballot}
	if r.asking == Accept {
		q.Ring = r.value
	}
	return q
}

// take processes an answer to the present request.
func (r *round) take(from ring.NodeID, a *Answer) outcome {
	if _, twice := r.replies[from]; twice || !slices.Contains(r.voters, from) {
		return waiting
	}
	switch a.Verdict {
	case Superseded:
		// As an answer to a Learn, this means that the acceptor has a newer ring.
		if r.asking != Learn && !a.Ring.NewerThan(r.base) {
			return r.note(from, false)
		}
		r.newer = a.Ring
		if r.asking != Learn {
			return superseded
		}
		return r.note(from, true)
	case Outbid:
		if r.highest.Less(a.Ballot) {
			r.highest = a.Ballot
		}
		return r.note(from, false)
	case Yes:
		if r.asking == Prepare && a.Ring != nil && (r.pending == nil || r.pendingAt.Less(a.Ballot)) {
			r.pending, r.pendingAt = a.Ring, a.Ballot
		}
		return r.note(from, true)
	}
	return r.note(from, false)
}

// lost records that a voter does not answer.
func (r *round) lost(from ring.NodeID) outcome {
	if _, twice := r.replies[from]; twice || !slices.Contains(r.voters, from) {
		return waiting
	}
	return r.note(from, false)
}

func (r *round) note(from ring.NodeID, yes bool) outcome {
	r.replies[from] = yes
	count := 0
	for _, yes := range r.replies {
		if yes {
			count++
		}
	}
	switch {
	case !r.reached && count >= r.quorum && (r.nextVoters == nil || r.countYes(r.nextVoters) > len(r.nextVoters)/2):
		r.reached = true
		return agreed
	case yes || count >= r.quorum || count+len(r.voters)-len(r.replies) >= r.quorum:
		return waiting
	case r.ballot.Less(r.highest):
		return outbid
	}
	return hopeless
}

// missing returns the voters that are missing for a majority, in the order of the ring. If too many
// have failed already, it returns only those; otherwise all that have not answered Yes.
func (r *round) missing() (ids []ring.NodeID) {
	var lost []ring.NodeID
	if r.nextVoters != nil {
		return slices.DeleteFunc(slices.Clone(r.nextVoters), func(id ring.NodeID) bool { return r.replies[id] || !slices.Contains(r.voters, id) })
	}
	for _, id := range r.voters {
		yes, heard := r.replies[id]
		if !yes {
			ids = append(ids, id)
		}
		if heard && !yes {
			lost = append(lost, id)
		}
	}
	if len(r.voters)-len(lost) < r.quorum {
		return lost
	}
	return ids
}
