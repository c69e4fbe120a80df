package evict

import (
	"cmp"
	"sync/atomic"

	"kvstore/cluster/op"
)

// batch is some requests that were submitted together, and so share a commit of the log.
type batch struct {
	requests []op.Request
	running  atomic.Int64
	done     chan struct{} // closed when all requests have ended
}

// submit starts requests, of which there must be at least one.
func (e *Evictor) submit(requests []op.Request) *batch {
	b := &batch{requests: requests, done: make(chan struct{})}
	b.running.Store(int64(len(requests)))
	for i := range requests {
		requests[i].Done, requests[i].Proto = b, 2
		e.o.Submit(&requests[i])
	}
	e.o.EndTurn()
	return b
}

// Complete implements op.Completer.
func (b *batch) Complete(*op.Request) {
	if b.running.Add(-1) == 0 {
		close(b.done)
	}
}

func (b *batch) hasEnded() bool { return b.running.Load() == 0 }

// wait returns the first error of the requests, once all have ended.
func (b *batch) wait() (err error) {
	<-b.done
	for i := range b.requests {
		err = cmp.Or(err, b.requests[i].Err)
	}
	return err
}
