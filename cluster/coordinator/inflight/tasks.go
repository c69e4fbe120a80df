package inflight

import (
	"context"
	"sync"

	"kvstore/cluster/op"
)

// MaxTasks bounds the transactions, branches and merges that wait at a node.
const MaxTasks = 16384

// maxTaskBytes bounds the memory that tasks are started with.
const maxTaskBytes = 2 * op.MaxTxnBytes

// Tasks has the goroutines of requests that have to block, which an event loop must not.
type Tasks struct {
	ctx     context.Context
	stop    context.CancelFunc
	endTurn func()
	wg      sync.WaitGroup

	mu      sync.Mutex
	running int // guarded by mu
	bytes   int // guarded by mu
}

// NewTasks returns tasks that call endTurn when they end, so that their messages leave.
func NewTasks(endTurn func()) *Tasks {
	ctx, stop := context.WithCancel(context.Background())
	return &Tasks{ctx: ctx, stop: stop, endTurn: endTurn}
}

// Context returns a context that Close ends.
func (s *Tasks) Context() context.Context { return s.ctx }

// Go runs fn, which holds size bytes, on a new goroutine. It returns false if too many run, and after Close.
func (s *Tasks) Go(size int, fn func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running >= MaxTasks || s.bytes >= maxTaskBytes || s.ctx.Err() != nil {
		return false
	}
	s.running, s.bytes = s.running+1, s.bytes+size
	s.wg.Go(func() {
		fn()
		s.endTurn()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running, s.bytes = s.running-1, s.bytes-size
	})
	return true
}

// Join makes Close wait until done is called. The caller knows that a task still runs.
func (s *Tasks) Join() (done func()) {
	s.wg.Add(1)
	return s.wg.Done
}

// Close ends the context, and waits for all tasks.
func (s *Tasks) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.wg.Wait()
}
