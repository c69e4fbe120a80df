package term

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/cluster/vclock/skew"
)

const (
	// ExpiryMargin is the longest time for which a leader doubts that a key has expired; see Table.Doubt.
	ExpiryMargin = skew.MaxMargin
	// maxStep is the step of the machine's clock that ends a tenure. The next one takes the new time, if
	// a majority agrees with it.
	maxStep = 100 * time.Millisecond
	// deposedPause is how long a node leaves a term to a rival that has the lead too. Two nodes that
	// only a third can reach would depose each other with every command.
	deposedPause = 100 * time.Millisecond
)

// Tenure is a term at the node to which a majority has promised it. It ends with the process.
type Tenure struct {
	Term vclock.Term

	swept      atomic.Bool
	doubtsFrom atomic.Uint64 // an hlc.Timestamp, once it is swept; see Host.Sweep
	// surveyed is 1 more than the count of the lead under which a majority last had this term. It is 0
	// after a change of the list.
	surveyed atomic.Uint64
	began    time.Time // by the monotonic clock
	wall     int64     // the node's clock at that moment, in Unix nanoseconds
}

// Swept reports whether the local copy has all that earlier terms have decided.
func (t *Tenure) Swept() bool { return t.swept.Load() }

// SameTerm reports whether two tenures, which may be nil, are in one term. No other leader was between them then.
func (t *Tenure) SameTerm(other *Tenure) bool {
	return t != nil && other != nil && t.Term == other.Term
}

// Millis returns the Unix time in milliseconds by a clock that ignores steps. now is from time.Now.
//
// The two clocks of began were read one after the other, so each tenure has a small error of its own. Near the end of a
// millisecond, the partitions of one transaction would disagree on what has expired. So the machine's clock counts
// while it has made no step of a whole millisecond.
func (t *Tenure) Millis(now time.Time) int64 {
	own := t.wall + int64(now.Sub(t.began))
	if time.Duration(own-now.UnixNano()).Abs() < time.Millisecond {
		return now.UnixMilli()
	}
	return own / 1e6
}

// Doubt returns for how much longer the holder of a lock may rely on a key that has expired by the clock of a tenure,
// or 0. That is the millisecond of the deadline, which was rounded down. A deadline of an earlier term adds the time
// by which the clock of its leader may be behind.
func (t *Table) Doubt(own *Tenure, token ring.Token, deadline int64, isInherited bool) time.Duration {
	passed := time.Unix(0, own.wall).Add(time.Since(own.began)).Sub(time.UnixMilli(deadline + 1))
	if !isInherited || passed >= ExpiryMargin || !t.Keeps(Margin) {
		return max(-passed, 0)
	}
	r := t.now.Load().ring
	return max(t.o.Clocks.Margin(own.wall, own.began, listOf(r, r.PartitionOf(token)).replicas)-passed, 0)
}

// Tenure returns the tenure under which this node may begin operations, or nil if it needs
// Keeper.Want. lead counts how often the node got or lost the lead.
func (s *State) Tenure(lead uint32) *Tenure {
	if t := s.tenure.Load(); t != nil && t.surveyed.Load() == uint64(lead)+1 && t.Term == s.Promised() {
		return t
	}
	return nil
}

// LastTenure is Tenure for a replicated log, which needs no survey after a change of the list.
func (s *State) LastTenure() *Tenure {
	if t := s.tenure.Load(); t != nil && t.Term == s.Promised() {
		return t
	}
	return nil
}

// HasSweptDecided reports whether the sweep of the present tenure has found a majority that vouches for a stored record
// of an earlier term. A record that has arrived since is late, so this replica does not vouch for it.
func (s *State) HasSweptDecided(o *vclock.Object) bool {
	t := s.tenure.Load()
	if t == nil || !t.Swept() || o.Term >= t.Term {
		return false
	}
	from := hlc.Timestamp(t.doubtsFrom.Load())
	return (from == 0 || o.Time() < from) && s.Vouches(o)
}

// Holds reports whether this replica still accepts the writes of its tenure.
func (s *State) Holds(t *Tenure) bool { return s.tenure.Load() == t && t.Term == s.Promised() }

// Resign ends a tenure. The next operation needs a new term.
func (s *State) Resign(t *Tenure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tenure.CompareAndSwap(t, nil) {
		s.edition++ // or a survey under way would install it again
	}
}

// ResignAll ends all tenures.
func (t *Table) ResignAll() {
	if t == nil || t.now.Load() == nil {
		return
	}
	for _, s := range t.all {
		if own := s.tenure.Load(); own != nil {
			s.Resign(own)
		}
	}
}

// CheckClock ends all tenures if the node's clock has stepped since the last call. Only one
// goroutine may call it at a time.
func (t *Table) CheckClock(clock *hlc.Clock) {
	now := time.Now()
	wall := clock.Physical(now)
	offset := time.Duration(wall.UnixNano()) - now.Sub(t.opened)
	if (offset - t.offset).Abs() < maxStep {
		return
	}
	t.offset = offset
	for _, s := range t.all {
		s.mu.Lock()
		if own := s.tenure.Load(); own != nil && time.UnixMilli(own.Millis(now)).Sub(wall).Abs() >= maxStep/2 {
			s.tenure.Store(nil)
		}
		s.mu.Unlock()
	}
}

// yields reports whether the node must not ask for a term yet; see deposedPause.
func (s *State) yields(lead uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tenure.Load(); t != nil && t.Term < s.Promised() {
		if s.tenure.Store(nil); t.surveyed.Load() == uint64(lead)+1 {
			s.notBefore = time.Now().Add(deposedPause)
		}
	}
	return time.Now().Before(s.notBefore)
}

// install makes a tenure usable, unless the copy has changed its edition since the survey.
func (s *State) install(t *Tenure, edition, lead uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.edition == edition && t.Term == s.Promised() {
		t.surveyed.Store(uint64(lead) + 1)
		s.tenure.Store(t)
	}
}
