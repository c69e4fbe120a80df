package node

import "sync/atomic"

// latch holds up messages that arrive before the node can answer them.
type latch struct {
	isOpen atomic.Bool
	opened chan struct{} // closed by open
}

func newLatch() *latch { return &latch{opened: make(chan struct{})} }

func (l *latch) open() {
	l.isOpen.Store(true)
	close(l.opened)
}

// wait waits until the latch is open. It returns false when the node ends before that.
func (l *latch) wait(done <-chan struct{}) bool {
	if l.isOpen.Load() {
		return true
	}
	select {
	case <-l.opened:
		return true
	case <-done:
		return false
	}
}
