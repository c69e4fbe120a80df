package server

import (
	"sync"
	"time"
)

// rivalsLast is how long a peak of rivals counts at least.
const rivalsLast = time.Second

// rivals counts the series under way that write and could run in steps, and keeps their recent peak. A series that only
// reads holds no keys, and is no rival. But it has rivals: if they change one of its keys, it runs again as a transaction.
//
// The present number would not do. Programs make one node the slowest, and the requests of a pool gather there. The
// other nodes would then seem idle, and go on with programs.
type rivals struct {
	mu             sync.Mutex // guards the rest
	underWay       int
	peak, lastPeak int // in the period that has begun at since, and in the one before
	since          time.Time
}

// meet returns the most rivals that a series has lately met. If this one is a rival, it counts until end.
func (r *rivals) meet(now time.Time, isRival bool) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch age := now.Sub(r.since); {
	case age >= 2*rivalsLast:
		r.since, r.peak, r.lastPeak = now, 0, 0
	case age >= rivalsLast:
		r.since, r.peak, r.lastPeak = now, 0, r.peak
	}
	r.peak = max(r.peak, r.underWay)
	if isRival {
		r.underWay++
	}
	return max(r.peak, r.lastPeak)
}

func (r *rivals) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.underWay--
}

// meetRivals is rivals.meet for the series of the session.
func (s *session) meetRivals(isRival bool) int {
	s.isRival = isRival
	return s.server.rivals.meet(s.clock.now(), isRival)
}

func (s *session) endRival() {
	if s.isRival {
		s.isRival = false
		s.server.rivals.end()
	}
}
