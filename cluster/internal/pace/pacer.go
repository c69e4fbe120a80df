// Package pace lets background work use what clients leave free.
//
// A node has one Pacer for hints, fills, moves, repair and backups. It limits two things, both by
// the Load of the node.
//
// Processor time: work that reads or merges records holds locks and processors that requests need.
// So it runs as a Task, which rests between short slices. All tasks together get one share of the
// processors, and a part of those that are idle. Without clients they never rest. Urgent tasks, which bring
// a missing replica back, rest only while clients need the whole node.
//
// Bytes: a Limit keeps one kind of work within the rate of its setting, and lowers that rate while
// clients need the node.
//
// No share is ever zero, so a node that is never idle still catches up. A task waits only for time
// and never for another task, so one that hangs holds up no other.
//
// A Pacer and a Limit may be used concurrently. A Task belongs to one goroutine.
package pace

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/work"
)

const (
	// taskShare is the part of all processors that tasks get beside any clients. Messages, flushes and
	// garbage add about as much again. With an eighth, a join tripled the p99 of clients.
	taskShare = 1.0 / 16
	// leastProcessors keeps the smallest nodes from crawling.
	leastProcessors = 2
	// sliceRecords is the number of records in a slice. Merging them takes about as long as a request.
	sliceRecords = 32
	// longestSlice bounds the time for which a slice pays. A longer one has waited for something
	// else, such as the disk, and more rest would not help clients. With a millisecond, a fill of
	// cold long values took twice as long, and clients were no faster.
	longestSlice = 300 * time.Microsecond
	// exchangeCost is about the processor time of a short request and its answer, at both nodes.
	exchangeCost = 150 * time.Microsecond
	// shortestRest is what timers can measure. Shorter rests add up until they reach it.
	shortestRest = time.Millisecond
)

// Pacer divides a node between its clients and background work.
type Pacer struct {
	load  func() Load
	share float64 // of tasks beside clients, in processors

	mu   sync.Mutex
	paid time.Time // guarded by mu: when the share has covered all slices so far
	idle idleMeter // guarded by mu
}

// New returns the pacer of a node with a number of processors. load must be cheap.
func New(load func() Load, processors int) *Pacer {
	return &Pacer{load: load, share: taskShare * float64(max(processors, leastProcessors)), idle: idleMeter{processors: float64(processors)}}
}

// UseIdle lets tasks take idle processor time too. It must be called before the first task.
func (p *Pacer) UseIdle(c Clocks) { p.idle.clocks = c }

// Idle returns the pacer of a node that never has clients.
func Idle() *Pacer { return New(func() Load { return Load{} }, 1) }

// Load returns the present load.
func (p *Pacer) Load() Load { return p.load() }

// Exchanged follows a request to another node, and rests as after a slice. Moving a small partition
// consists of little else, and no clock tells their processor time from their wait.
func (p *Pacer) Exchanged(ctx context.Context) { p.restAfter(ctx.Done(), IsUrgent(ctx), exchangeCost) }

type urgentKey struct{}

// Urgent returns a context for work without which data has a replica less. Its speed comes before the latency of clients.
func Urgent(ctx context.Context) context.Context { return context.WithValue(ctx, urgentKey{}, true) }

// IsUrgent reports whether a context is from Urgent.
func IsUrgent(ctx context.Context) bool { return ctx.Value(urgentKey{}) != nil }

// limitsTasks reports whether tasks have to keep to their share.
func (l Load) limitsTasks(isUrgent bool) bool { return l.Serves() && (!isUrgent || l.Busy()) }

func (p *Pacer) restAfter(stop <-chan struct{}, isUrgent bool, took time.Duration) {
	load := p.load()
	if !load.limitsTasks(isUrgent) {
		return
	}
	if rest := p.charge(time.Now(), took, load); rest >= shortestRest {
		work.Sleep(stop, rest)
	}
}

// charge records a slice, and returns how long its task has to rest.
func (p *Pacer) charge(now time.Time, took time.Duration, load Load) time.Duration {
	took = min(took, longestSlice)
	p.mu.Lock()
	defer p.mu.Unlock()
	if began := now.Add(-took); p.paid.Before(began) {
		p.paid = began
	}
	share := p.share
	if !load.Busy() {
		share += idleShare * max(p.idle.measure(now)-idleReserve, 0)
	}
	p.paid = p.paid.Add(time.Duration(float64(took) / share))
	return p.paid.Sub(now)
}

// Task is the background work of one goroutine. Its methods sleep, so their caller holds no lock.
type Task struct {
	pacer    *Pacer
	stop     <-chan struct{}
	isUrgent bool
	began    time.Time // of the present slice
	records  int       // in that slice
}

// Begin begins a task, whose last call is Rest. It no longer rests once ctx has ended.
func (p *Pacer) Begin(ctx context.Context) *Task {
	return &Task{pacer: p, stop: ctx.Done(), isUrgent: IsUrgent(ctx), began: time.Now()}
}

// Step counts a record, and calls Rest after the last one of a slice.
func (t *Task) Step() {
	if t.records++; t.records == sliceRecords {
		t.Rest()
	}
}

// Rest ends a slice, and waits until the next one may begin.
func (t *Task) Rest() {
	t.pacer.restAfter(t.stop, t.isUrgent, time.Since(t.began))
	t.began, t.records = time.Now(), 0
}

// idleSlices is the number of slices that Slices joins without clients, to spare commits.
const idleSlices = 8

// Slices yields all records in slices, and runs the body of its loop as a task.
func Slices[T any](ctx context.Context, p *Pacer, records []T) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		size := sliceRecords
		if !p.load().Serves() {
			size *= idleSlices
		}
		task := p.Begin(ctx)
		for slice := range slices.Chunk(records, size) {
			if !yield(slice) {
				return
			}
			task.Rest()
		}
	}
}
