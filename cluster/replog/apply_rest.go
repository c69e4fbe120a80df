package replog

import "time"

// The overlay answers for the entries that are not applied, so mostly nobody waits for the applier. In a busy log it therefore
// rests after each step, and the entries of many trips share its next wakeup. Of a hot key it then stores only the last version.

const (
	restFor = tickEvery
	// awaitedTicks is for how many ticks the applier does without rests once it was awaited. A Sync needs a round trip first.
	awaitedTicks = 2
)

// rests decides when the applier rests. Log.mu guards it.
type rests struct {
	endRest    chan struct{}
	commits    int  // entries, since the last tick
	wasBusy    bool // before it
	awaitedFor int  // ticks
}

// review follows each tick.
func (r *rests) review() {
	r.wasBusy, r.commits, r.awaitedFor = r.commits >= busyEntries, 0, max(r.awaitedFor-1, 0)
}

// Hurry says that a caller is about to wait for the applier, as in replica.Log.NewView.
func (l *Log) Hurry() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applier.hurry()
}

func (r *rests) hurry() {
	r.awaitedFor = awaitedTicks
	signal(r.endRest)
}

// mayRest reports whether the applier can do without a step for a while. The caller holds mu.
func (l *Log) mayRest() bool {
	a := &l.applier
	isUrgent := a.awaitedFor > 0 || a.first != prelude{} || a.backlog > l.o.Limits.Backlog/2
	return (a.wasBusy || a.commits >= busyEntries) && !isUrgent
}

// rest follows a step of the applier.
func (l *Log) rest(timer *time.Timer) {
	l.mu.Lock()
	mayRest := l.mayRest()
	if l.mu.Unlock(); !mayRest {
		return
	}
	timer.Reset(restFor)
	select {
	case <-timer.C:
	case <-l.applier.endRest:
	case <-l.o.Work.Done():
	}
}
