package replica

import (
	"sync"

	"kvstore/cluster/ring"
)

// stripeLock is the lock of a stripe. A parked task that reads many pages, or has a huge object, lends
// it out meanwhile, so that event loops can go on with the stripe's other keys. Such a long task can take
// seconds. An event loop never waits for it, and no other goroutine does while it holds a lock.
type stripeLock struct {
	sync.Mutex
	lent   chan struct{} // guarded by Mutex; closed and removed when the task has the lock back
	lender ring.Token    // guarded by Mutex; of that task's key
}

// Lock returns when no task of the stripe is between reading and storing.
func (l *stripeLock) Lock() {
	for l.Mutex.Lock(); l.lent != nil; l.Mutex.Lock() {
		l.unlockAndAwait()
	}
}

// lockKey returns when no task of one key is between reading and storing.
func (l *stripeLock) lockKey(t ring.Token) {
	for l.Mutex.Lock(); l.isLentBy(t); l.Mutex.Lock() {
		l.unlockAndAwait()
	}
}

func (l *stripeLock) isLentBy(t ring.Token) bool { return l.lent != nil && l.lender == t }

func (l *stripeLock) unlockAndAwait() {
	lent := l.lent
	l.Unlock()
	<-lent
}

// lockUnparked is Lock for a caller that leaves keys with parked tasks alone. Like TryLock, it also takes
// a lock that is lent out.
func (l *stripeLock) lockUnparked() { l.Mutex.Lock() }

// lend lets other keys use the lock, which the task of a key has got by Lock.
func (l *stripeLock) lend(t ring.Token) {
	l.lent, l.lender = make(chan struct{}), t
	l.Unlock()
}

// takeBack reverses lend.
func (l *stripeLock) takeBack() {
	l.lockUnparked()
	close(l.lent)
	l.lent = nil
}
