package replica

import (
	"slices"
	"sync"

	"kvstore/cluster/ring"
)

// stripeLock is the lock of a stripe. Long work lends it out, and keeps only its own keys, so that event loops can go
// on with the stripe's other keys. That is a parked task that reads many pages or has a huge object, or a Group after
// LockLong. Such work can take seconds. An event loop never waits for it, and no other goroutine does while it holds a lock.
type stripeLock struct {
	sync.Mutex
	loans []loan // guarded by Mutex
}

// loan is a key that long work keeps.
type loan struct {
	token ring.Token
	over  chan struct{} // is closed when that work has stored or proposed all its writes
}

// Lock returns when no task of the stripe is between reading and storing.
func (l *stripeLock) Lock() {
	for l.Mutex.Lock(); len(l.loans) > 0; l.Mutex.Lock() {
		l.unlockAndAwait(l.loans[0].over)
	}
}

// lockKey returns when no task of one key is between reading and storing.
func (l *stripeLock) lockKey(t ring.Token) {
	for l.Mutex.Lock(); l.isLentBy(t); l.Mutex.Lock() {
		l.unlockAndAwait(l.loanOf(t))
	}
}

func (l *stripeLock) isLentBy(t ring.Token) bool { return l.loanOf(t) != nil }

// loanOf returns the end of the long work on a key, or nil if there is none.
func (l *stripeLock) loanOf(t ring.Token) chan struct{} {
	for _, loan := range l.loans {
		if loan.token == t {
			return loan.over
		}
	}
	return nil
}

func (l *stripeLock) unlockAndAwait(over chan struct{}) {
	l.Unlock()
	<-over
}

// lockUnparked is Lock for a caller that leaves busy keys alone; see stripe.isBusy. Like TryLock, it also takes
// a lock that is lent out.
func (l *stripeLock) lockUnparked() { l.Mutex.Lock() }

// lend lets other keys use the lock, which the task of a key has got by lockKey.
func (l *stripeLock) lend(t ring.Token) (over chan struct{}) {
	over = make(chan struct{})
	l.loans = append(l.loans, loan{t, over})
	l.Unlock()
	return over
}

// takeBack locks, and removes some loans. The caller closes their channel at the end of its work.
func (l *stripeLock) takeBack(over chan struct{}) {
	l.lockUnparked()
	l.loans = slices.DeleteFunc(l.loans, func(loan loan) bool { return loan.over == over })
}
