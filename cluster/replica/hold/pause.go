package hold

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"kvstore/cluster/ring"
)

// Pause stops the strict writes of a node while the cluster takes a snapshot, or while a transaction that has listed keys
// runs. A node has one pause at a time. Unlike the hold of a flush it repeats nothing. Meanwhile:
//
//   - no command on strict keys begins, except the reads that its Scope lets pass (server),
//   - no single write gets a timestamp (replica.Replica.WaitForPause), and
//   - no transaction begins its commit, except the one that has the pause (BeginCommit).
//
// The zero Pause stops nothing.
type Pause struct {
	present    atomic.Pointer[pause] // nil between two pauses
	committing atomic.Int64

	once sync.Once
	turn *semaphore.Weighted
}

// Scope says which commands wait for a pause.
type Scope uint8

// The scopes.
const (
	Commands Scope = iota // all
	Writes                // all but plain reads
)

type pause struct {
	id       ID
	scope    Scope
	members  []ring.NodeID
	began    time.Time
	over     chan struct{}
	lease    *time.Timer
	isBroken atomic.Bool

	mu        sync.Mutex // guards the rest
	isSettled bool
	isPinned  bool
	isEnding  bool
}

// maxRest bounds the time between two pauses in which the waiting writes go on. They get as long as they have waited.
const maxRest = 20 * time.Millisecond

// Begin waits for the end of other pauses, and begins one that lasts for a lease. members are all nodes that have it.
// It does nothing if that pause stands.
func (p *Pause) Begin(ctx context.Context, id ID, scope Scope, members []ring.NodeID, lease time.Duration) error {
	if p.find(id) != nil {
		return nil
	}
	p.once.Do(func() { p.turn = semaphore.NewWeighted(1) })
	if err := p.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	next := &pause{id: id, scope: scope, members: members, began: time.Now(), over: make(chan struct{})}
	next.lease = time.AfterFunc(math.MaxInt64, func() { p.End(id) })
	p.present.Store(next)
	next.lease.Reset(lease)
	return nil
}

func (p *Pause) find(id ID) *pause {
	if present := p.present.Load(); present != nil && present.id == id {
		return present
	}
	return nil
}

// Renew gives a pause a new lease, and reports whether it has stood without a break so far.
func (p *Pause) Renew(id ID, lease time.Duration) bool {
	present := p.find(id)
	if present == nil {
		return false
	}
	present.lease.Reset(lease)
	return !present.isBroken.Load() && p.present.Load() == present
}

// End ends a pause, if it stands. A pinned one ends with Unpin.
func (p *Pause) End(id ID) {
	mayEnd := p.change(id, func(s *pause) bool { s.isEnding = true; return !s.isPinned })
	if present := p.find(id); mayEnd && present != nil && p.present.CompareAndSwap(present, nil) {
		present.lease.Stop()
		close(present.over)
		time.AfterFunc(min(time.Since(present.began), maxRest), func() { p.turn.Release(1) })
	}
}

// change returns the result of fn on a pause, or false unless that stands.
func (p *Pause) change(id ID, fn func(*pause) bool) bool {
	present := p.find(id)
	if present == nil {
		return false
	}
	present.mu.Lock()
	defer present.mu.Unlock()
	return fn(present)
}

// Present returns the ID of the present pause, or the zero ID.
func (p *Pause) Present() ID {
	if present := p.present.Load(); present != nil {
		return present.id
	}
	return ID{}
}

// Settle says that the commits of all members have ended; see AdmitCommit.
func (p *Pause) Settle(id ID) {
	p.change(id, func(s *pause) bool { s.isSettled = true; return true })
}

// AdmitCommit comes before a strict commit of another node's transaction. Unless that node is the holder, it has lost its
// part of a settled pause. The commit then breaks the pause, or is refused while that is pinned.
func (p *Pause) AdmitCommit(from ring.NodeID) bool {
	id := p.Present()
	return from == id.Node || !p.change(id, func(s *pause) (refuses bool) {
		if s.isSettled && !s.isPinned {
			s.isBroken.Store(true)
		}
		return s.isPinned
	})
}

// Pin reports whether a pause has kept all writes away so far. If so, it does until Unpin, whatever its lease.
func (p *Pause) Pin(id ID) bool {
	return p.change(id, func(s *pause) bool {
		isIntact := s.isSettled && !s.isEnding && !s.isBroken.Load()
		s.isPinned = s.isPinned || isIntact
		return isIntact
	})
}

// Unpin follows a Pin that has succeeded.
func (p *Pause) Unpin(id ID) {
	if p.change(id, func(s *pause) bool { s.isPinned = false; return s.isEnding }) {
		p.End(id)
	}
}

// Over returns nil, or a channel that is closed at the end of the present pause.
func (p *Pause) Over() <-chan struct{} {
	if present := p.present.Load(); present != nil {
		return present.over
	}
	return nil
}

// OverForReads is Over for a plain read.
func (p *Pause) OverForReads() <-chan struct{} {
	if present := p.present.Load(); present != nil && present.scope == Commands {
		return present.over
	}
	return nil
}

// NoteWriter takes the sender of a message that changes keys. A node that is no member breaks the present pause.
func (p *Pause) NoteWriter(from ring.NodeID) {
	if present := p.present.Load(); present != nil && !slices.Contains(present.members, from) {
		present.isBroken.Store(true)
	}
}

// BeginCommit counts a commit until EndCommit. During a pause it counts nothing, and returns the channel of Over.
func (p *Pause) BeginCommit() (over <-chan struct{}) {
	p.committing.Add(1)
	if over = p.Over(); over != nil {
		p.EndCommit()
	}
	return over
}

// EndCommit follows a BeginCommit that has returned nil.
func (p *Pause) EndCommit() { p.committing.Add(-1) }

// HasCommits reports whether a commit is under way.
func (p *Pause) HasCommits() bool { return p.committing.Load() > 0 }
