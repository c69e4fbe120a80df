package term

import (
	"slices"
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// others returns the other replicas that have answered a poll with at least a role.
func (k *Keeper) others(p *poll, least Role) []ring.NodeID {
	return slices.DeleteFunc(slices.Clone(p.replicas), func(id ring.NodeID) bool {
		a := p.answers[id]
		return id == k.self || !a.Valid || a.Role < least && k.table.Keeps(One)
	})
}

// unanimous reports whether all nodes have answered that may have led, and are not removed. Together they
// have all promises and records that are left. A leader alone may not: it sends a record before its flush, so
// after a power failure only a follower may have that record.
func unanimous(r *ring.Ring, p *poll) bool {
	return !slices.ContainsFunc(p.writers(), func(id ring.NodeID) bool {
		m := r.Member(id)
		return !p.answers[id].Valid && m != nil && m.State != ring.Removed && (id != p.partner || p.switched)
	})
}

func (k *Keeper) recallAll(r *ring.Ring) (idle bool) {
	ps := k.table.replicated(r, func(s *State) bool { return s.Role() < Accepts })
	k.recall(r, ps)
	return len(ps) == 0
}

// recall finds out what this node, or the one before it at its position, may have promised.
func (k *Keeper) recall(r *ring.Ring, ps []ring.Partition) {
	k.takePromises(r, slices.DeleteFunc(slices.Clone(ps), func(p ring.Partition) bool {
		return k.table.At(p).Role() >= Accepts || !r.Holds(p, k.self)
	}))
}

// takePromises is recall for replicas without a vote, whatever they have recalled before.
func (k *Keeper) takePromises(r *ring.Ring, ps []ring.Partition) {
	// The records of a predecessor come with the transfer.
	inherits := func(p *poll) bool {
		a := p.answers[p.predecessor()]
		return p.paired == k.self && a.Valid && (a.Role == Replaced || !k.table.Keeps(One))
	}
	for _, p := range k.survey(r, ps, inherits) {
		to := Accepts
		switch {
		case inherits(p):
			to = Votes
		case !unanimous(r, p) && len(k.others(p, Accepts)) < p.witnesses():
			continue
		}
		k.table.At(p.Partition).promote(p.own.Edition, to, p.highest())
		signal(k.table.due[1])
	}
}

// HandOver passes promises on before a transfer ends. A node that has entered the list takes its
// predecessor's, and every node tells the others its own. If that fails, an entrant abstains for longer.
func (k *Keeper) HandOver(p ring.Partition) {
	r := k.host.Ring()
	if l := listOf(r, p); l.switched && l.paired == k.self && k.table.At(p).Role() == Accepts {
		k.takePromises(r, []ring.Partition{p}) // it has asked before its predecessor knew the ring, and so lacks the vote
	} else {
		k.recall(r, []ring.Partition{p})
	}
	if promised := k.table.At(p).Promised(); promised != 0 {
		k.ask(r, []*poll{newPoll(r, question{Partition: p, Term: promised})}, never)
	}
}

// never makes Keeper.ask wait for all nodes.
func never(*poll) bool { return false }

// compareAll gets the records that copies need for their votes, and then those that tenures need.
func (k *Keeper) compareAll(r *ring.Ring) (idle bool) {
	lacking := k.table.replicated(r, func(s *State) bool { return s.Role() == Accepts })
	k.rejoin(r, lacking)
	unswept := k.table.replicated(r, func(s *State) bool {
		t := s.tenure.Load()
		return t != nil && !t.Swept() && s.Holds(t)
	})
	k.sweep(r, unswept)
	return len(lacking)+len(unswept) == 0
}

// rejoin gives copies the records that they may have acknowledged and lost. A leader that does not
// answer could still count such an acknowledgement. So the others first promise a later term, the fence.
func (k *Keeper) rejoin(r *ring.Ring, ps []ring.Partition) {
	var polls []*poll
	for _, p := range ps {
		if s := k.table.At(p); k.host.Complete(p) {
			s.mu.Lock()
			polls = append(polls, newPoll(r, question{Partition: p, Term: s.fence}))
			s.mu.Unlock()
		}
	}
	k.ask(r, polls, never)
	unsure := 0
	k.compare(r, polls, func(p *poll) ([]ring.NodeID, bool) {
		voters := k.others(p, Votes)
		switch s := k.table.At(p.Partition); {
		case unanimous(r, p):
			return k.others(p, Abstains), true
		case len(voters) < p.witnesses(), p.differs && p.Term == 0: // a fence would fail the writes of a leader that is only late
			return nil, false
		case p.highest() == 0: // the partition has had no leader
			return voters, true
		case p.Term == 0:
			s.mu.Lock()
			defer s.mu.Unlock()
			s.fence = p.highest() + 1
		}
		return voters, p.Term != 0
	}, func(p *poll) {
		if p.highest() != 0 && len(k.others(p, Votes)) < p.witnesses() {
			unsure++
		}
		k.table.At(p.Partition).promote(p.own.Edition, Votes, p.highest())
	})
	if unsure > 0 {
		k.log.Warn().Int("partitions", unsure).Msg("most replicas may have lost writes; strict keys continue with the newest records that are left")
	}
}

// sweep gives the copies of a leader all that earlier terms have decided.
func (k *Keeper) sweep(r *ring.Ring, ps []ring.Partition) {
	var polls []*poll
	for _, p := range ps {
		if s := k.table.At(p); s.Role() == Votes && k.host.Complete(p) {
			polls = append(polls, &poll{question: question{Partition: p, Term: s.Promised()}, list: listOf(r, p), sweeps: true})
		}
	}
	sources := func(p *poll) ([]ring.NodeID, bool) {
		voters, need := k.others(p, Votes), p.majority()-1
		return voters[:min(need, len(voters))], len(voters) >= need && p.own.Role == Votes
	}
	k.ask(r, polls, func(p *poll) bool {
		_, enough := sources(p)
		return enough
	})
	k.compare(r, polls, sources, func(p *poll) {
		if t := k.table.At(p.Partition).tenure.Load(); t != nil && t.Term == p.Term {
			t.doubtsFrom.Store(uint64(p.doubtsFrom))
			t.swept.Store(true)
			k.log.Debug().Uint16("partition", uint16(p.Partition)).Dur("after", time.Since(t.began)).Msg("term is swept")
		}
	})
}

// distantComparisons is how many partitions are compared at a time if there are several data centres. A comparison
// then mostly waits for round trips. The replicas of a data centre together stay below the calls that a node serves.
const distantComparisons = 64

// compare compares the local copies with their sources, where those are enough. It calls done for each
// partition in which no copy has lost anything since the poll. The calls of done do not overlap.
func (k *Keeper) compare(r *ring.Ring, polls []*poll, sources func(*poll) ([]ring.NodeID, bool), done func(*poll)) {
	atOnce := 1
	if r.SpansDCs() {
		atOnce = distantComparisons
	}
	var running sync.WaitGroup
	defer running.Wait()
	ending := make(chan struct{}, 1) // no mutex, because done waits for the disk
	slots := make(chan struct{}, atOnce)
	for _, p := range polls {
		ids, enough := sources(p)
		if !enough {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if k.catchUp(r, p, ids) {
				ending <- struct{}{}
				done(p)
				<-ending
			}
		})
	}
}

// catchUp gives the local copy all that some sources have. It returns false if a copy has lost anything since the poll.
// Near sources come first, so that a record crosses no line in vain.
func (k *Keeper) catchUp(r *ring.Ring, p *poll, sources []ring.NodeID) bool {
	for _, id := range r.NearestFirst(k.self, sources) {
		if k.compareWith(p, id) != nil {
			return false
		}
	}
	unchanged := func(now *poll) bool {
		return !slices.ContainsFunc(append(sources, k.self), func(id ring.NodeID) bool {
			return !now.answers[id].Valid || now.answers[id].Edition != p.answers[id].Edition
		})
	}
	return unchanged(k.survey(r, []ring.Partition{p.Partition}, unchanged)[0])
}

func (k *Keeper) compareWith(p *poll, source ring.NodeID) error {
	if !p.sweeps {
		return k.host.Compare(k.work.Context(), p.Partition, source)
	}
	doubtsFrom, err := k.host.Sweep(k.work.Context(), p.Partition, source)
	p.doubtsFrom = vclock.Earlier(p.doubtsFrom, doubtsFrom)
	return err
}
