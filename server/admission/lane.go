package admission

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/storage/prefetch"
)

const (
	// Slots is the number of groups of keys that a Lane tells apart.
	Slots = 1 << 14
	// maxHot bounds the slots with a gate of their own, because each gate admits at least its least window.
	maxHot = 3
	// busyShare is the part of the window from which a gate is busy.
	busyShare = 4
	// coolsAfter is the number of periods without waits or late work after which a slot is no longer hot.
	coolsAfter = 12
	// crowdedFor bridges the gaps in which a lane under too much load has no waiting client.
	crowdedFor = 2 * time.Second
)

// Lane admits one kind of commands. It has a common gate, and keeps the commands that would fill it at other gates.
type Lane struct {
	gates       [1 + maxHot]Gate
	unavailable Gate
	shut        atomic.Int32 // gates
	lastWait    atomic.Int64 // the end of the last period in which a client has waited, in Unix nanoseconds
	lastLoss    atomic.Int64 // the same for the common gate, while its clients give up

	mu     sync.Mutex // orders the changes of routes
	routes atomic.Pointer[routes]

	underWay [Slots]atomic.Int32 // the commands that have begun at busy gates
}

// routes says which gate a slot has. It is immutable.
type routes struct {
	common *Gate
	hot    []hotSlot
}

type hotSlot struct {
	slot int
	gate *Gate
}

// NewLane returns a lane. most is the work that keeps a cluster without distance busy. roundTrip must not block.
func NewLane(most int, roundTrip func() RoundTrip) *Lane {
	l := new(Lane)
	for i := range l.gates {
		l.gates[i].init(l, most, roundTrip)
	}
	l.unavailable.init(l, most, roundTrip)
	l.unavailable.window.isForStuck = true
	l.routes.Store(&routes{common: &l.gates[0]})
	return l
}

// IsShut reports whether some client without credit would have to wait.
func (l *Lane) IsShut() bool { return l.shut.Load() > 0 }

// IsCrowded reports whether clients have waited lately.
func (l *Lane) IsCrowded() bool { return isRecent(l.lastWait.Load()) }

// NewcomerPause returns the time to leave between two new clients whose arrival is dear. It is 0 unless clients have
// lately waited and given up. Waits alone are no reason, because one bulk load causes them for as long as it runs.
func (l *Lane) NewcomerPause() time.Duration {
	if isRecent(l.lastLoss.Load()) {
		return period
	}
	return 0
}

// noteWait follows a period in which clients have waited at a gate. Those of a hot or unavailable key hold up no newcomer.
func (l *Lane) noteWait(g *Gate, clientsGiveUp bool) {
	now := time.Now().UnixNano()
	if l.lastWait.Store(now); clientsGiveUp && g == l.routes.Load().common {
		l.lastLoss.Store(now)
	}
}

func isRecent(unixNano int64) bool { return time.Since(time.Unix(0, unixNano)).Abs() < crowdedFor }

// Common returns the gate of all slots, or nil while a slot is hot.
func (l *Lane) Common() *Gate {
	if r := l.routes.Load(); len(r.hot) == 0 {
		return r.common
	}
	return nil
}

// GateOf returns the gate of a slot.
func (l *Lane) GateOf(slot int) *Gate { return l.routes.Load().gateOf(slot) }

func (r *routes) gateOf(slot int) *Gate {
	for _, h := range r.hot {
		if h.slot == slot {
			return h.gate
		}
	}
	return r.common
}

// Unavailable returns the gate for commands that are known to wait for a failed node, or for time to pass.
func (l *Lane) Unavailable() *Gate { return &l.unavailable }

// Narrower returns the one of two gates that fewer keys share. Commands that take one turn together ask there, so that
// they hold up no others.
func (l *Lane) Narrower(a, b *Gate) *Gate {
	if a == l.routes.Load().common || b == &l.unavailable {
		return b
	}
	return a
}

// IsBusy reports whether the commands that begin at a gate have to be counted. A quiet gate spares their slots.
func (g *Gate) IsBusy() bool { return g.busy.Load() }

// Count notes that a command on a slot has begun at a gate. The caller subtracts 1 from the result at its end.
func (g *Gate) Count(slot int) *atomic.Int32 {
	count := &g.lane.underWay[slot]
	count.Add(1)
	return count
}

// PrefetchCount announces a call of Count.
func (g *Gate) PrefetchCount(slot int) { prefetch.Value(&g.lane.underWay[slot]) }

// review follows each period of a gate.
func (l *Lane) review(g *Gate, isJammed, isCalm bool) {
	if !isJammed && !isCalm {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.routes.Load()
	switch {
	case g != r.common && isCalm:
		l.routes.Store(&routes{r.common, slices.DeleteFunc(slices.Clone(r.hot), func(h hotSlot) bool { return h.gate == g })})
	case g == r.common && isJammed && len(r.hot) < maxHot:
		if slot, found := l.hottest(r); found {
			// The work of the slot fills the gate. So the slot stays there, and all others move.
			l.routes.Store(&routes{l.spare(r), append(slices.Clone(r.hot), hotSlot{slot, g})})
			g.wakeAll()
		}
	}
}

// hottest returns the slot that has several commands under way, and half of those of the common gate.
func (l *Lane) hottest(r *routes) (slot int, found bool) {
	var most, all int32
	for s := range l.underWay {
		if n := l.underWay[s].Load(); n > 0 && r.gateOf(s) == r.common {
			if all += n; n > most {
				slot, most = s, n
			}
		}
	}
	return slot, most > 1 && 2*most >= all
}

// spare returns a gate to which no slot leads.
func (l *Lane) spare(r *routes) *Gate {
	for i := range l.gates {
		if g := &l.gates[i]; g != r.common && !slices.ContainsFunc(r.hot, func(h hotSlot) bool { return h.gate == g }) {
			return g
		}
	}
	panic("admission: more hot slots than gates")
}

// Stats is the state of a lane.
type Stats struct {
	Waiting int           // clients
	Waited  time.Duration // the sum of all waits that have ended
}

// Stats returns the present state.
func (l *Lane) Stats() (s Stats) {
	for i := range l.gates {
		l.gates[i].addTo(&s)
	}
	l.unavailable.addTo(&s)
	return s
}
