package sim

import (
	"container/heap"
	"sync"
	"time"
)

// loop runs events in time order, one after another.
type loop struct {
	// settle is called after each event and waits until its consequences are complete. If it is
	// nil, run does not wait.
	settle func()
	// grain is the distance between instants. If it is positive, the events of one instant run
	// concurrently.
	grain  time.Duration
	wake   chan struct{}  // holds one token after an event was added or an alarm has rung; never closed
	alarms map[int64]bool // the times for which sleep has a timer, in nanoseconds

	mu    sync.Mutex
	queue events // guarded by mu
	last  uint64 // guarded by mu
}

type event struct {
	at  time.Time
	seq uint64
	do  func()
}

// events is a heap ordered by time. Events of the same time run in the order in which they were
// added.
type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	if c := e[i].at.Compare(e[j].at); c != 0 {
		return c < 0
	}
	return e[i].seq < e[j].seq
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func newLoop(settle func()) *loop {
	return &loop{settle: settle, wake: make(chan struct{}, 1), alarms: map[int64]bool{}}
}

// at runs an event at the given time; after runs it d from now. Both are safe for concurrent use.
func (l *loop) at(when time.Time, do func()) {
	l.mu.Lock()
	l.last++
	heap.Push(&l.queue, event{when, l.last, do})
	l.mu.Unlock()
	l.rouse()
}

func (l *loop) after(d time.Duration, do func()) { l.at(time.Now().Add(d), do) }

// next removes and returns the event that is due, or returns the time until the next one.
func (l *loop) next() (do func(), wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		return nil, time.Hour
	}
	if wait = time.Until(l.queue[0].at); wait > 0 {
		return nil, wait
	}
	return heap.Pop(&l.queue).(event).do, 0
}

// due reports whether another event is due.
func (l *loop) due() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queue) > 0 && !l.queue[0].at.After(time.Now())
}

// instant returns the first instant that is not before the given time.
func (l *loop) instant(at time.Time) time.Time {
	if l.grain == 0 {
		return at
	}
	if early := at.Truncate(l.grain); early.Before(at) {
		return early.Add(l.grain)
	}
	return at
}

// run runs events until done, called after each event, returns true. It returns false if limit
// passes first.
func (l *loop) run(limit time.Duration, done func() bool) bool {
	end := time.Now().Add(limit)
	for !done() {
		left := time.Until(end)
		if left <= 0 {
			return false
		}
		do, wait := l.next()
		if do != nil {
			do()
			if l.settle != nil && (l.grain == 0 || !l.due()) {
				l.settle()
			}
			continue
		}
		l.sleep(min(wait, left))
	}
	return true
}

// sleep returns after d at the latest, and when an event is added. It resets no timer, because the runtime would then
// walk all timers of the bubble.
func (l *loop) sleep(d time.Duration) {
	if at := time.Now().Add(d).UnixNano(); !l.alarms[at] {
		l.alarms[at] = true
		time.AfterFunc(d, l.rouse)
	}
	<-l.wake
	delete(l.alarms, time.Now().UnixNano())
}

func (l *loop) rouse() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}
