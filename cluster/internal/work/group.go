// Package work runs the goroutines of a node and ends them together.
//
// The parts of a node call each other until the node ends, so none of them can wait for its own
// goroutines alone. They share one Group: Cancel asks all its goroutines to return, and Wait waits
// for them.
//
// Work that no client waits for goes to Background. It runs on goroutines that lower their own
// priority, so that the kernel prefers the threads that serve clients.
//
// All methods may be called concurrently.
package work

import (
	"context"
	"sync"
	"time"

	"kvstore/storage/jobs"
	"kvstore/storage/tick"
)

// idleFor is how long a background goroutine takes further functions. The goroutine that has waited
// longest gets the next function. If each function prolonged the time, all goroutines of a peak
// would stay alive.
const idleFor = 10 * time.Second

// Group is the goroutines of a node.
type Group struct {
	// Jobs gets the results of work that no client waits for.
	Jobs jobs.Board

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	lower  func()      // lowers the priority of the calling goroutine
	idle   chan func() // hands a function to a background goroutine that is idle

	firstTick func() time.Time // see UntilTick

	mu     sync.Mutex
	closed bool // guarded by mu
}

// NewGroup returns an empty group. lower lowers the priority of the goroutine that calls it; see
// storage.Options.Nice.
func NewGroup(lower func()) *Group {
	ctx, cancel := context.WithCancel(context.Background())
	return &Group{ctx: ctx, cancel: cancel, lower: lower, idle: make(chan func()), firstTick: sync.OnceValue(tick.Origin)}
}

// Context returns the context that ends with Cancel.
func (g *Group) Context() context.Context { return g.ctx }

// Done returns a channel that Cancel closes.
func (g *Group) Done() <-chan struct{} { return g.ctx.Done() }

// Err returns nil before Cancel, and an error afterwards.
func (g *Group) Err() error { return g.ctx.Err() }

// Go runs fn on a goroutine of its own. The caller belongs to the group itself, or knows that Wait
// has not been called yet.
func (g *Group) Go(fn func()) { g.wg.Go(fn) }

// Background runs fn at once, at low priority. It reuses an idle goroutine if there is one: a
// goroutine with a priority of its own may keep a thread, which is expensive to make. The same
// condition holds as for Go.
func (g *Group) Background(fn func()) {
	select {
	case g.idle <- fn:
		return
	default:
	}
	g.wg.Go(func() {
		g.lower()
		over := time.NewTimer(idleFor)
		defer over.Stop()
		for {
			fn()
			select {
			case fn = <-g.idle:
			case <-over.C:
				return
			case <-g.ctx.Done():
				return
			}
		}
	})
}

// TryGo is Go for callers outside of the group. It returns false, and does not run fn, after Close.
func (g *Group) TryGo(fn func()) bool { return g.try(g.Go, fn) }

// TryBackground is Background for callers outside of the group. It returns false, and does not run
// fn, after Close.
func (g *Group) TryBackground(fn func()) bool { return g.try(g.Background, fn) }

func (g *Group) try(run func(func()), fn func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	run(fn)
	return true
}

// Cancel ends the group's context.
func (g *Group) Cancel() { g.cancel() }

// Close makes TryGo and TryBackground refuse.
func (g *Group) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

// Wait closes the group and waits until all its goroutines have returned.
func (g *Group) Wait() {
	g.Close()
	g.wg.Wait()
}
