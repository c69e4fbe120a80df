package server

import (
	"context"
	"time"
)

const (
	housekeepingInterval = 250 * time.Millisecond
	// rateIntervals is the number of intervals over which the rate of commands is averaged.
	// Together they take a second and a half, as in Redis.
	rateIntervals = 6
	// maxFullTime is how long the connections may buffer MaxBuffered bytes before one is closed.
	// Clients that read their replies have done so by then.
	maxFullTime = 10 * time.Second
)

// housekeep runs the periodic tasks of the server.
func (s *Server) housekeep(ctx context.Context) {
	every := time.NewTicker(housekeepingInterval)
	defer every.Stop()
	rate, relief := newRate(time.Now(), s.stats.Processed.Load()), clientEvictor{server: s}
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-every.C:
			s.stats.Rate.Store(rate.next(now, s.stats.Processed.Load()))
			relief.check(now)
			s.env.Broker.Tidy(now)
		}
	}
}

// rate computes the number of commands per second.
type rate struct {
	last [rateIntervals]struct { // a ring buffer
		at  time.Time
		ran int64
	}
	oldest int
}

func newRate(now time.Time, ran int64) *rate {
	r := &rate{}
	for i := range r.last {
		r.last[i].at, r.last[i].ran = now, ran
	}
	return r
}

func (r *rate) next(now time.Time, ran int64) int64 {
	o := &r.last[r.oldest]
	r.oldest = (r.oldest + 1) % rateIntervals
	since, more := now.Sub(o.at), max(ran-o.ran, 0) // the counter may have been reset
	o.at, o.ran = now, ran
	return int64(float64(more) / since.Seconds())
}

// clientEvictor closes the connection that buffers most when all connections together have exceeded
// MaxBuffered for maxFullTime. A client may read late, but it must not prevent others from being
// served.
type clientEvictor struct {
	server *Server
	since  time.Time // since when the limit is exceeded; zero if it is not
}

func (r *clientEvictor) check(now time.Time) {
	switch {
	case !r.server.full():
		r.since = time.Time{}
		return
	case r.since.IsZero():
		r.since = now
	}
	if now.Sub(r.since) < maxFullTime {
		return
	}
	var largest *session
	most := 0
	for _, n := range r.server.allSessions() {
		n.mu.Lock()
		bytes, spared := n.info.QueryBytes+n.info.OutputBytes, n.info.NoEvict
		n.mu.Unlock()
		if bytes > most && !spared {
			largest, most = n, bytes
		}
	}
	if largest != nil {
		r.server.slowReaders.Add(1)
		largest.conn.Abort()
	}
}
