package server

import (
	"context"
	"slices"
	"time"

	"kvstore/server/command"
	"kvstore/storage/budget"
	"kvstore/storage/tick"
)

const (
	housekeepingInterval = time.Second / command.Hz
	// rateIntervals is the number of intervals over which the rate of commands is averaged.
	// Together they take a second and a half, as in Redis.
	rateIntervals = 6
	// maxFullTime is how long the connections may buffer MaxBuffered bytes before one is closed.
	// Clients that read their replies have done so by then.
	maxFullTime = 10 * time.Second
	// stalledAfter is that time when memory is short. Requests that wait for it can still be served then.
	stalledAfter = budget.Patience / 3
)

// housekeep runs the periodic tasks of the server.
func (s *Server) housekeep(ctx context.Context) {
	every := tick.New(housekeepingInterval)
	defer every.Stop()
	rate, relief := newRate(time.Now(), s.stats.Processed.Load()), clientEvictor{server: s}
	input, output := newRate(time.Now(), s.stats.InputBytes.Load()), newRate(time.Now(), s.stats.OutputBytes.Load())
	roll := rollCall{server: s}
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-every.C:
			s.stats.Rate.Store(rate.next(now, s.stats.Processed.Load()))
			s.stats.InputRate.Store(input.next(now, s.stats.InputBytes.Load()))
			s.stats.OutputRate.Store(output.next(now, s.stats.OutputBytes.Load()))
			relief.check(now)
			roll.check()
			s.env.Broker.Tidy(now)
		}
	}
}

// rate computes the growth of a counter per second.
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
	server  *Server
	holders map[*session]largeHolder // at the last check, while memory is short
	since   time.Time                // since when the limit is exceeded; zero if it is not
}

// closeStalled closes the connections that hold most and have made no progress for stalledAfter, until a
// quarter of the memory for requests is free. It does nothing unless memory is short.
func (r *clientEvictor) closeStalled(now time.Time) {
	if !budget.ShortWithin(stalledAfter) {
		r.holders = nil
		return
	}
	holders := map[*session]largeHolder{}
	var stalled []*session
	for _, n := range r.server.allSessions() {
		info := n.listing.get()
		h, spared := largeHolder{info.QueryBytes + info.OutputBytes, info.TotalIn + info.TotalOut, now}, info.NoEvict || info.Working
		if h.bytes <= bufferAllowance || spared || n.memory.isShort() {
			continue
		}
		if was := r.holders[n]; was.bytes == h.bytes && was.moved == h.moved {
			h.since = was.since
		}
		if holders[n] = h; now.Sub(h.since) >= stalledAfter {
			stalled = append(stalled, n)
		}
	}
	r.holders = holders
	slices.SortFunc(stalled, func(a, b *session) int { return holders[b].bytes - holders[a].bytes })
	for freed := int64(0); len(stalled) > 0 && freed < budget.Room()/4; stalled = stalled[1:] {
		freed += int64(holders[stalled[0]].bytes)
		r.server.slowReaders.Add(1)
		r.server.stats.Evicted.Add(1)
		stalled[0].conn.Abort()
	}
}

// largeHolder is a connection with large buffers.
type largeHolder struct {
	bytes int
	moved uint64    // bytes that it has received and sent
	since time.Time // from when both were as they are
}

func (r *clientEvictor) check(now time.Time) {
	r.closeStalled(now)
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
		info := n.listing.get()
		bytes, spared := info.QueryBytes+info.OutputBytes, info.NoEvict
		if bytes > most && !spared {
			largest, most = n, bytes
		}
	}
	if largest != nil {
		r.server.slowReaders.Add(1)
		r.server.stats.Evicted.Add(1)
		largest.conn.Abort()
	}
}
