package replog

import (
	"context"
	"slices"
)

// Waiter takes the end of a wait. id is that of Await or AwaitAdmission, and the outcome is final.
//
// Decided runs within EndTurn, on any goroutine that ends a turn, one call at a time. It must not block, but may use the
// Log. Its messages leave with that turn.
type Waiter interface {
	Decided(id uint64, o Outcome)
}

// waits are the waits of a Log. Each belongs to a session or a request, whose bounds limit their number. Log.mu guards them.
type waits struct {
	marks      []markWait
	admissions []wait
	names      names
	touches    touches
	// hasNews says that a mark may be decided. endsAdmissions says that the status has changed, or that a tick has come.
	hasNews, endsAdmissions bool
}

type wait struct {
	by      Waiter
	id      uint64
	outcome Outcome
}

type markWait struct {
	wait
	mark Mark
}

// Await returns the present outcome of a mark. If that is Pending, the waiter gets the final one.
//
// A wait has no timeout. That for an entry lasts until some leader has decided on it, also beyond this node's term.
func (l *Log) Await(m Mark, by Waiter, id uint64) Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	outcome := l.check(&m)
	if outcome == Pending {
		l.waits.marks = append(l.waits.marks, markWait{wait{by: by, id: id}, m})
	}
	return outcome
}

// AwaitAdmission follows raft.ErrNotLeader or ErrOverlayFull. It returns Done if this replica serves and has room by now.
// Otherwise it returns Pending, and the waiter gets Done when that is so. It gets Void when the Status changes otherwise, and
// after a tick at the latest. The request then decides again where it runs, and whether it still has time.
func (l *Log) AwaitAdmission(by Waiter, id uint64) Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.admits() {
		return Done
	}
	l.markDue() // the tenure may be new
	if l.applier.hurry(); len(l.waits.admissions) == 0 {
		l.waits.endsAdmissions = false
	}
	l.waits.admissions = append(l.waits.admissions, wait{by: by, id: id})
	return Pending
}

// awaitsLeader reports whether a client waits for an entry of this replica, on which only another term can decide. The caller holds mu.
func (l *Log) awaitsLeader() bool {
	return !l.node.IsServing() && slices.ContainsFunc(l.waits.marks, func(w markWait) bool { return w.mark.written != 0 })
}

func (l *Log) admits() bool { return l.node.IsServing() && !l.isOverlayFull() }

// Wait ends the turn, and blocks until a mark is final. It returns Pending if the context ends first, and leaves no wait behind.
func (l *Log) Wait(ctx context.Context, m Mark) Outcome {
	decided := make(blocked, 1)
	if outcome := l.Await(m, decided, 0); outcome != Pending {
		return outcome
	}
	l.o.EndTurn()
	select {
	case outcome := <-decided:
		return outcome
	case <-ctx.Done():
	}
	l.Abandon(decided, 0)
	return Pending
}

// Abandon drops a wait of Await. Its waiter may be called all the same.
func (l *Log) Abandon(by Waiter, id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waits.marks = slices.DeleteFunc(l.waits.marks, func(w markWait) bool { return w.id == id && w.by == by })
}

// blocked is the waiter of Wait.
type blocked chan Outcome

func (b blocked) Decided(_ uint64, o Outcome) { b <- o }

// takeEnded appends the waits that have ended, in the order in which they began. The caller holds mu.
func (l *Log) takeEnded(ended []wait) []wait {
	w := &l.waits
	if l.passNames(); len(w.names.riders) > 0 {
		ended = append(ended, wait{by: (*riders)(l)})
	}
	if w.hasNews || l.node.DecidesAlone() { // the only member confirms its reads without a message
		kept := w.marks[:0]
		for i := range w.marks {
			m := &w.marks[i]
			if m.outcome = l.check(&m.mark); m.outcome == Pending {
				kept = append(kept, *m)
			} else {
				ended = append(ended, m.wait)
			}
		}
		w.marks, w.hasNews = slices.Delete(w.marks, len(kept), len(w.marks)), false
	}
	if len(w.admissions) == 0 {
		return ended
	}
	outcome := Void
	if l.admits() {
		outcome = Done
	} else if !w.endsAdmissions {
		return ended
	}
	for _, a := range w.admissions {
		ended = append(ended, wait{a.by, a.id, outcome})
	}
	w.admissions = slices.Delete(w.admissions, 0, len(w.admissions))
	return ended
}
