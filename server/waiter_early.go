package server

import (
	"sync/atomic"

	"kvstore/cluster/op"
)

// earlyLook reads the length of a key before the first pass of a waiter has come to it. So that pass takes one round
// trip, and still waits for no key behind the first one that has elements.
type earlyLook struct {
	op.Request
	waiter *waiter
	refs   atomic.Int32 // one for the request, and one for the pass
}

// maxEarlyLooks bounds the reads that are in vain if the first key has elements.
const maxEarlyLooks = 15

// lookEarly begins to read the lengths of the keys behind the first one.
func (w *waiter) lookEarly() {
	length := w.session.server.table.Length(w.Sorted)
	w.early = make([]earlyLook, min(len(w.Keys)-1, maxEarlyLooks))
	for i := range w.early {
		e, key := &w.early[i], w.Keys[1+i]
		e.Op, e.Key, e.Args, e.Owner, e.waiter = length, key, [][]byte{[]byte(length.Name), key}, e, w
		e.DB, e.Proto, e.Levels, e.Client = w.request.DB, w.request.Proto, w.request.Levels, w.request.Client
		e.refs.Store(2)
		w.session.server.cluster.Submit(&e.Request)
	}
}

// await stands for a look at the key, and reports whether its outcome is there.
func (e *earlyLook) await() bool {
	if e.waiter.state = waiterLooking; e.refs.Add(-1) > 0 {
		return false
	}
	e.handOver()
	return true
}

func (e *earlyLook) handOver() { e.waiter.request.Out, e.waiter.request.Err = e.Out, e.Err }

// Complete implements op.Completer.
func (e *earlyLook) Complete(*op.Request) {
	if e.refs.Add(-1) == 0 {
		e.waiter.session.post(e)
	}
}

// Run takes the outcome on the session's loop.
func (e *earlyLook) Run() {
	e.handOver()
	e.waiter.Run()
}
