package replica

import (
	"sync/atomic"

	"kvstore/cluster/ring"
)

// Moment is a point in the life of a replica. Another node can keep it, and later ask whether keys have changed since.
// Unlike a Mark, it serves for all keys. It needs no clock.
type Moment uint64

// moments counts them. A change only reads the count, so writers do not contend for it.
type moments struct {
	// first is random, so that no moment of another node, or of the process before this one, counts here.
	first  Moment
	passed atomic.Uint64
	ended  atomic.Uint64 // so many had passed at the last change of many records
}

// endAll follows a change of many records. The caller holds their locks.
func (m *moments) endAll() {
	for passed := m.passed.Load(); ; {
		if ended := m.ended.Load(); ended >= passed || m.ended.CompareAndSwap(ended, passed) {
			return
		}
	}
}

// NewMoment returns the present moment.
func (r *Replica) NewMoment() Moment { return r.moments.first + Moment(r.moments.passed.Add(1)) }

// IsUnchangedSince reports whether a record that was loaded before this call was stored before a moment. It says false
// if any key of the stripe has changed. It takes the lock of the key, as TryLock does.
func (g *Group) IsUnchangedSince(t ring.Token, since Moment) bool {
	m := &g.r.moments
	number := uint64(since - m.first)
	return g.TryLock(t) && number <= m.passed.Load() && max(g.r.stripeOf(t).changed, m.ended.Load()) < number
}
