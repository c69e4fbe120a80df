package resp

import "time"

// leastSleep is more than epoll_wait takes if a socket is ready.
const leastSleep = 100 * time.Microsecond

// loopsBegan is the origin of times that loops keep in atomic integers.
var loopsBegan = time.Now()

// BusyFor returns the longest time for which a loop has now worked without sleeping. No input has waited longer for its loop.
func (l *Loops) BusyFor() (longest time.Duration) {
	for _, e := range l.all {
		if !e.asleep.Load() {
			longest = max(longest, time.Since(loopsBegan)-time.Duration(e.busySince.Load()))
		}
	}
	return longest
}

// noteWait follows a wait for events that may have slept.
func (e *eventLoop) noteWait(began time.Duration) {
	now := time.Since(loopsBegan)
	if e.parking.note(now - began); now-began >= leastSleep {
		e.busySince.Store(int64(now))
	}
}
