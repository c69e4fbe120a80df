package server

import (
	"sync"
	"time"
)

// rivalsLast is how long a peak of rivals counts at least.
const rivalsLast = time.Second

// rivals counts the series under way that could run in steps, and keeps their recent peak.
//
// The present number would not do. Programs make one node the slowest, and the requests of a pool gather there. The
// other nodes would then seem idle, and go on with programs.
type rivals struct {
	mu             sync.Mutex // guards the rest
	underWay       int
	peak, lastPeak int // in the period that has begun at since, and in the one before
	since          time.Time
}

// begin counts a series, and returns the most others that one has lately met.
func (r *rivals) begin(now time.Time) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch age := now.Sub(r.since); {
	case age >= 2*rivalsLast:
		r.since, r.peak, r.lastPeak = now, 0, 0
	case age >= rivalsLast:
		r.since, r.peak, r.lastPeak = now, 0, r.peak
	}
	r.peak = max(r.peak, r.underWay)
	r.underWay++
	return max(r.peak, r.lastPeak)
}

func (r *rivals) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.underWay--
}

// beginRival is rivals.begin for the series of the session.
func (s *session) beginRival() int {
	s.isRival = true
	return s.server.rivals.begin(s.clock.now())
}

func (s *session) endRival() {
	if s.isRival {
		s.isRival = false
		s.server.rivals.end()
	}
}
