package replog

import "sync/atomic"

// The overlay answers for the entries that are not applied, so mostly nobody waits for the applier. At a busy node it therefore
// rests until the next tick. One goroutine then applies the entries of many trips, and of many logs. Of a hot key it stores only
// the last version.

const (
	// busyCommits is how many entries between two ticks make a node busy. Fewer cost little, and prompt stores spare scripts wrong guesses.
	busyCommits = 50
	// awaitedTicks is for how many ticks an applier does without rests once it was awaited. A Sync needs a round trip first.
	awaitedTicks = 2
)

// sharedApplier applies the entries that have rested until a tick.
type sharedApplier struct {
	wake    chan struct{}
	due     partitions
	commits atomic.Int64 // entries of all logs, since the last tick
	wasBusy atomic.Bool  // before it
}

// tick follows those of the logs.
func (a *sharedApplier) tick() {
	wasBusy := a.isBusy()
	if a.wasBusy.Store(a.commits.Swap(0) >= busyCommits); wasBusy {
		signal(a.wake)
	}
}

func (a *sharedApplier) isBusy() bool { return a.wasBusy.Load() || a.commits.Load() >= busyCommits }

// runApplier makes one step for each log that is due. It leaves further steps, and errors, to the applier of that log.
func (s *Set) runApplier(o *Options) {
	var step applierStep
	for {
		select {
		case <-o.Work.Done():
			return
		case <-s.applier.wake:
		}
		for l := range s.load().among(&s.applier.due) {
			s.applier.due.set(l.o.Partition, false)
			_ = l.apply(&step)
		}
		o.EndTurn()
	}
}

// reviewRest follows each tick. The caller holds mu.
func (l *Log) reviewRest() {
	a, shared := &l.applier, &l.set.applier.due
	switch a.awaitedFor = max(a.awaitedFor-1, 0); {
	case len(a.queue) == 0:
	case shared.has(l.o.Partition): // another log holds that goroutine up
		signal(a.wake)
	default:
		shared.set(l.o.Partition, true)
	}
}

// Hurry says that a caller is about to wait for the applier, as in replica.Log.NewView.
func (l *Log) Hurry() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applier.hurry()
}

func (a *applier) hurry() {
	if a.awaitedFor = awaitedTicks; len(a.queue) > 0 {
		signal(a.wake)
	}
}

// wakeApplier follows a change of the queue. The caller holds mu.
func (l *Log) wakeApplier() {
	a := &l.applier
	isLong := 2*a.backlog*int64(len(l.set.All())) > l.o.Limits.Backlog
	if isUrgent := a.awaitedFor > 0 || isLong || !l.set.applier.isBusy(); isUrgent && len(a.queue) > 0 {
		signal(a.wake)
	}
}
