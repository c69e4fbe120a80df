package replica

import "sync"

// stripeLock is the lock of a stripe. A parked task that reads many pages, or waits for the disk, lends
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

// lendingTask is a parked task that lends the lock out during its Apply.
type lendingTask struct {
	Task
	lock *stripeLock
}

// Apply implements Task.
func (t lendingTask) Apply(s *Scratch) ([]byte, error) {
	l := t.lock
	l.lent = make(chan struct{})
	l.Unlock()
	defer func() {
		l.lockUnparked()
		close(l.lent)
		l.lent = nil
	}()
	return t.Task.Apply(s)
}

// Repairs implements Repairer.
func (t lendingTask) Repairs(err error) bool {
	r, ok := t.Task.(Repairer)
	return ok && r.Repairs(err)
}
