package admission

import "time"

const (
	// A client is stale from this part of the patience on. The rest is for its commands, and for the time before it asked.
	staleShare = 3
	// outlasts is the multiple of the patience after which a client has shown more, and after which the patience is
	// forgotten unless further clients give up.
	outlasts = 2
	// patienceWeight is about the number of clients whose waits make up the patience.
	patienceWeight = 16
)

// patience is the wait after which clients have lately given up. It has no clock and no lock.
type patience struct {
	usual time.Duration
	seen  time.Time // when the last one did
}

// noteLeft takes a client that gives up now, and has waited since a time.
func (p *patience) noteLeft(since, now time.Time) {
	if waited := now.Sub(since); p.isKnown(now) {
		p.usual += (waited - p.usual) / patienceWeight
	} else {
		p.usual = waited
	}
	p.seen = now
}

func (p *patience) isKnown(now time.Time) bool { return now.Sub(p.seen) < outlasts*p.usual }

// at returns the patience at a time, or 0 if it is not known.
func (p *patience) at(now time.Time) time.Duration {
	if p.isKnown(now) {
		return p.usual
	}
	return 0
}

// isStale reports whether a client that has waited since a time is likely to give up before its reply.
func (p *patience) isStale(since, now time.Time) bool {
	waited := now.Sub(since)
	return p.isKnown(now) && waited > p.usual/staleShare && waited < outlasts*p.usual
}
