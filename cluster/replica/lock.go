package replica

import "sync"

// stripeLock is the lock of a stripe. A parked task that reads many pages, or has a huge object, lends
// it out meanwhile, so that event loops can go on with the stripe's other keys.
type stripeLock struct {
	sync.Mutex
	lent chan struct{} // guarded by Mutex; closed and removed when the task has the lock back
}

// Lock returns when no task of the stripe is between reading and storing.
func (l *stripeLock) Lock() {
	for l.Mutex.Lock(); l.lent != nil; l.Mutex.Lock() {
		lent := l.lent
		l.Unlock()
		<-lent
	}
}

// awaitLent returns when the lock is not lent out.
func (l *stripeLock) awaitLent() {
	l.Lock()
	defer l.Unlock()
}

// lockUnparked is Lock for a caller that leaves keys with parked tasks alone. Like TryLock, it also takes
// a lock that is lent out.
func (l *stripeLock) lockUnparked() { l.Mutex.Lock() }

// lend lets others use the lock, which the caller has got by Lock.
func (l *stripeLock) lend() {
	l.lent = make(chan struct{})
	l.Unlock()
}

// takeBack reverses lend.
func (l *stripeLock) takeBack() {
	l.lockUnparked()
	close(l.lent)
	l.lent = nil
}
