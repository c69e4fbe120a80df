package term

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// ErrSuperseded refuses a leader: a later term is promised. Nothing was stored.
var ErrSuperseded = errors.New("the partition has a later leader")

// Role says for what a replica counts. The numbers are stored and sent.
type Role uint8

// The roles. A replica goes from Abstains over Accepts to Votes.
const (
	Abstains Role = iota // it may have forgotten promises, and counts for nothing
	Replaced             // it voted until another node took its position, which inherits its promise
	Accepts              // its promises and acknowledgements count, but it may lack earlier records
	Votes                // its records count too
)

// State is a node's part in the terms of one partition.
type State struct {
	// These change under mu, after the store has them.
	promised atomic.Uint32
	role     atomic.Uint32
	lateFrom atomic.Uint64 // time of the earliest late record; 0 if there is none

	tenure atomic.Pointer[Tenure] // changes under mu; nil if this node does not lead
	tried  atomic.Uint32          // 1 more than the count of the lead under which this node has last asked for a term

	table *Table
	part  ring.Partition

	mu        sync.Mutex
	vote      vote        // guarded by mu: the last one of this process
	edition   uint32      // guarded by mu: changes with each start, loss and change of the list
	rounds    int         // guarded by mu: comparisons since the last late record
	fence     vclock.Term // guarded by mu: see Keeper.rejoin
	notBefore time.Time   // guarded by mu: see deposedPause
}

// vote is the promise of a term to a candidate.
type vote struct {
	term vclock.Term
	to   ring.NodeID
}

// Vote returns the promised term, and the candidate that has got it from this process, or 0.
func (s *State) Vote() (promised vclock.Term, to ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if promised = s.Promised(); s.vote.term == promised {
		to = s.vote.to
	}
	return promised, to
}

// durable is what the store has of a State.
type durable struct {
	Promised vclock.Term
	Role     Role
	LateFrom hlc.Timestamp
}

// AllLate is the lateFrom of a copy whose records were all copied from others.
const AllLate = 1

// Promised returns the term below which the replica refuses leaders.
func (s *State) Promised() vclock.Term { return vclock.Term(s.promised.Load()) }

// Role returns for what the replica counts.
func (s *State) Role() Role { return Role(s.role.Load()) }

func (s *State) load() durable {
	return durable{s.Promised(), s.Role(), hlc.Timestamp(s.lateFrom.Load())}
}

func (s *State) publish(d durable) {
	s.lateFrom.Store(uint64(d.LateFrom))
	s.promised.Store(uint32(d.Promised))
	s.role.Store(uint32(d.Role))
}

// change runs fn under mu, and stores its result. If that fails, only a lower role takes effect.
func (s *State) change(fn func(d *durable)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.load()
	d := before
	if fn(&d); d == before {
		return nil
	}
	if err := s.table.save(s.part, d); err != nil {
		s.role.Store(uint32(min(d.Role, before.Role)))
		return err
	}
	s.publish(d)
	return nil
}

// Raise promises a term that some replica has promised, unless a later one is.
func (s *State) Raise(t vclock.Term) error {
	if t <= s.Promised() {
		return nil
	}
	return s.change(func(d *durable) { d.Promised = max(d.Promised, t) })
}

// Obey promises the term of a leader's request, or returns ErrSuperseded. A caller that stores a record
// holds the key's lock from before this call.
func (s *State) Obey(t vclock.Term) error {
	if t < s.Promised() && s.table.Keeps(Promise) {
		return ErrSuperseded
	}
	return s.Raise(t)
}

// grant promises a new term to a candidate. It does so once for each term.
func (s *State) grant(t vclock.Term, to ring.NodeID) (granted bool) {
	err := s.change(func(d *durable) {
		if granted = t > d.Promised || t == d.Promised && !s.table.Keeps(Holder); granted {
			d.Promised, s.vote = t, vote{t, to}
		}
	})
	return granted && err == nil
}

// Learn comes before a strict object of another node is stored, under the key's lock.
func (s *State) Learn(o *vclock.Object) error {
	if o.Term >= s.Promised() || !s.table.Keeps(Merge) {
		return s.Raise(o.Term)
	}
	return s.change(func(d *durable) { s.noteLate(d, o.Time()) })
}

// LearnAhead is Learn for objects of the terms from lowest to highest that are stored later, all at once. earliest is
// the least of their times. They may be stored if isValid says so under the locks of their keys; it does not block.
func (s *State) LearnAhead(lowest, highest vclock.Term, earliest hlc.Timestamp) (isValid func() bool, err error) {
	var promised vclock.Term
	var rounds int
	err = s.change(func(d *durable) {
		if d.Promised = max(d.Promised, highest); lowest < d.Promised {
			s.noteLate(d, earliest)
		}
		promised, rounds = d.Promised, s.rounds
	})
	if err == nil {
		err = s.table.o.Store.Sync() // the objects do not follow in the log
	}
	return func() bool {
		if !s.mu.TryLock() {
			return false
		}
		defer s.mu.Unlock()
		return s.Promised() == promised && (lowest == promised || s.rounds == rounds)
	}, err
}

// noteLate notes that records from a time on may be late. The caller holds mu.
func (s *State) noteLate(d *durable, from hlc.Timestamp) {
	if d.Promised != 0 {
		s.rounds, d.LateFrom = 0, vclock.Earlier(d.LateFrom, from)
	}
}

// Vouches reports whether the replica has accepted a stored object without breaking a promise. An
// object is decided if a majority vouches for it.
func (s *State) Vouches(o *vclock.Object) bool {
	late := s.lateFrom.Load()
	return late == 0 || o.Term == 0 || o.Term >= s.Promised() || uint64(o.Time()) < late
}

// HasLate reports whether the copy may hold late records.
func (s *State) HasLate() bool { return s.lateFrom.Load() != 0 }

// LateFrom returns the time of the earliest late record, or 0.
func (s *State) LateFrom() hlc.Timestamp { return hlc.Timestamp(s.lateFrom.Load()) }

// lateRounds is the number of comparisons after which a late record is decided or replaced. The first
// may have begun before the record came. After the second, every leader builds on the record. The third
// brings here what a leader has written without it.
const lateRounds = 3

// Compared notes that a comparison of all replicas has ended.
func (s *State) Compared() {
	_ = s.change(func(d *durable) { // after an error the next comparison tries again
		if s.rounds++; s.rounds >= lateRounds {
			d.LateFrom = 0
		}
	})
}

// Lose notes that the replica may have lost promises and records.
func (s *State) Lose() {
	if s.table.Keeps(Rejoin) {
		_ = s.change(func(d *durable) { s.demote(d, Abstains) }) // the next start finds the loss again
		s.table.notify()
	}
}

// demote ends the replica's vote, and its tenure. The caller holds mu.
func (s *State) demote(d *durable, to Role) {
	d.Role, s.fence = to, 0
	s.edition++
	s.tenure.Store(nil)
}

// promote raises role and promise, unless the copy has changed its edition.
func (s *State) promote(edition uint32, to Role, promised vclock.Term) {
	_ = s.change(func(d *durable) { // after an error the keeper tries again
		if s.edition == edition && to > d.Role {
			d.Role, d.Promised = to, max(d.Promised, promised)
			s.noteLate(d, AllLate)
		}
	})
}
