package server

import (
	"sync/atomic"
	"time"

	"kvstore/resp"
)

// blocking knows a session's running blocking command, and whether its wait is over. Any goroutine
// may read the status and call interrupt.
type blocking struct {
	waiter *waiter      // or nil
	wait   atomic.Int32 // a waitStatus
}

type waitStatus int32

const (
	notWaiting  waitStatus = iota // no waiter, or its first pass
	waitGoesOn                    // the waiter is in the queues
	waitExpired                   // it shall reply like after its timeout
	waitAborted                   // it shall reply UNBLOCKED
	waitGone                      // its connection ends
)

func (b *blocking) status() waitStatus { return waitStatus(b.wait.Load()) }
func (b *blocking) isWaiting() bool    { return b.status() != notWaiting }
func (b *blocking) isOver() bool       { return b.status() > waitGoesOn }

func (b *blocking) isRunning() bool { return b.waiter != nil }

// isTaking reports whether elements may be on their way to the client.
func (b *blocking) isTaking() bool { return b.waiter != nil && b.waiter.state == waiterTaking }

// isOlderThan reports whether a command has been running for more than d.
func (b *blocking) isOlderThan(d time.Duration) bool {
	return b.waiter != nil && time.Since(b.waiter.began) > d
}

func (b *blocking) begin(w *waiter) { b.waiter = w }
func (b *blocking) markQueued()     { b.wait.Store(int32(waitGoesOn)) }
func (b *blocking) markGone()       { b.wait.Store(int32(waitGone)) }

// interrupt ends a wait that goes on, and reports whether there was one. The caller wakes the waiter.
func (b *blocking) interrupt(how waitStatus) bool {
	return b.wait.CompareAndSwap(int32(waitGoesOn), int32(how))
}

// abandon ends the wait on a connection that ends.
func (b *blocking) abandon(c resp.Conn) {
	if b.waiter != nil {
		b.markGone()
		c.Post((*wakeWork)(b.waiter))
	}
}

// end forgets a waiter that has finished.
func (b *blocking) end() {
	b.waiter = nil
	b.wait.Store(int32(notWaiting))
}
