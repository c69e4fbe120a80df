package transfer

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
	"kvstore/storage/jobs"
)

// Peers are the nodes of the ring, including this one.
type Peers interface {
	Reachable(id ring.NodeID) bool
	// Barrier returns when a node has adopted r or a newer ring, and has finished all writes that
	// it began under older ones. It returns how much data of a partition the node has.
	Barrier(ctx context.Context, id ring.NodeID, r *ring.Ring, p ring.Partition) (Size, error)
	Name(id ring.NodeID) string
}

// Copies is this node's data.
type Copies interface {
	// Enter copies the data that this node lacks of a partition, until enough of the listed nodes
	// agree with it. It tries them in order. If enough is 0, it takes as many living replicas as
	// are needed to have every acknowledged write. It continues where an earlier attempt ended, and
	// reports copied data to moved. It returns nil when nothing differs any more, so that the copy
	// may become a replica.
	Enter(ctx context.Context, p ring.Partition, from []ring.NodeID, enough int, moved func(keys int, bytes int64)) error
	// Fill is Enter for a copy that is in the table already, and that answers no reads until then.
	Fill(ctx context.Context, p ring.Partition, moved func(keys int, bytes int64)) error
	// Serve lets a copy that has replaced another one answer reads.
	Serve(p ring.Partition)
	// Give sends another node all data of a partition that it lacks and this node has.
	Give(ctx context.Context, p ring.Partition, to ring.NodeID, moved func(keys int, bytes int64)) error
	// Left returns the partitions of which this node has data or an unfinished fill, although the
	// ring does not give them to it (see Concerns). kept says that there are further ones, which
	// hints still need.
	Left(r *ring.Ring) (ps []ring.Partition, kept bool)
	// Mark returns a number that changes with every write to this node's copy of a partition.
	Mark(ctx context.Context, p ring.Partition) (uint64, error)
	// Drop deletes a partition that was given to all its replicas by ring r since it was marked. It
	// does nothing and returns an error if the ring has changed for this partition, if there were
	// writes since, or if there are hints for other nodes.
	Drop(ctx context.Context, r *ring.Ring, p ring.Partition, mark uint64) error
	// Clean reports whether this node has no foreign data and no hints for other nodes.
	Clean(r *ring.Ring) bool
}

// Size is an estimate of a node's data of a partition.
type Size struct {
	Keys  int64
	Bytes int64
}

// Options configure a Driver.
type Options struct {
	Self ring.NodeID
	Ring func() *ring.Ring // returns nil while there is none
	// Change replaces the ring in the consensus register with the result of f.
	Change func(ctx context.Context, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error)
	// Prepare is called before Change, with the ring that is likely to follow. It may be nil.
	Prepare func(ctx context.Context, r, next *ring.Ring)
	Peers   Peers
	Copies  Copies
	// Moves is the number of partitions that are worked on at a time; 0 selects 16.
	Moves int
	// Clients reports whether the node serves clients; nil means no.
	Clients func() bool
	// Patience is how long a driver may be unreachable before its Copying transfers go back to
	// Waiting; 0 selects 10 seconds.
	Patience time.Duration
	// Retry is the first pause after a failure; 0 is 200 ms.
	Retry time.Duration
	// Jitter randomizes a duration, so that nodes that failed together do not retry together; nil
	// randomizes by a quarter up and down.
	Jitter func(time.Duration) time.Duration
	Jobs   *jobs.Board // may be nil
	Logger zerolog.Logger
	// AwaitsIntroduction, if set, reports that this node is still finding out which members it can use. It begins no
	// transfer then, because it could neither acknowledge nor lead writes.
	AwaitsIntroduction func(*ring.Ring) bool
}

const (
	// checkInterval is how often the driver checks the ring when nothing happens.
	checkInterval = time.Second
	// changeInterval is the shortest time between two changes of the ring while there are clients.
	// Each change keeps all nodes and their disks busy for some milliseconds. Steps that become due
	// meanwhile are combined.
	changeInterval = 200 * time.Millisecond
	// maxPause bounds the pause after failures.
	maxPause = 15 * time.Second
	// maxWindow bounds the window of a node.
	maxWindow = 1024
	// quick is the time in which a batch must finish for the window to grow.
	quick = 2 * time.Second
)

// Driver advances the transfers of a node.
type Driver struct {
	o       Options
	Metrics Metrics

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
	wake   chan struct{} // one token when the ring should be checked
	slots  chan struct{} // one token for each partition that is worked on
	// switching is slots for the step Switched, which must not wait for copies: reads go without a replica meanwhile.
	switching chan struct{}

	mu            sync.Mutex
	moves         map[task]*move            // guarded by mu: running work, and finished work whose step the ring does not show yet
	unreachable   map[ring.NodeID]time.Time // guarded by mu: since when unreachable members are unreachable
	window        int                       // guarded by mu
	began         time.Time                 // guarded by mu: start of the last batch
	reason        string                    // guarded by mu: why the last change of the ring failed
	foreign       []ring.Partition          // guarded by mu: partitions to drop
	foreignReason string                    // guarded by mu: why the last of them was not dropped
	rate          rate                      // guarded by mu
	meanSize      float64                   // guarded by mu: average bytes of the partitions that were copied last

	// The goroutine of run owns the rest.
	fails      int       // number of failed changes in a row
	nextChange time.Time // no change before this time
}

// New returns a Driver. It does nothing until Start.
func New(o Options) *Driver {
	if o.Moves == 0 {
		o.Moves = 16
	}
	if o.Clients == nil {
		o.Clients = func() bool { return false }
	}
	if o.Patience == 0 {
		o.Patience = 10 * time.Second
	}
	if o.Retry == 0 {
		o.Retry = 200 * time.Millisecond
	}
	if o.Jitter == nil {
		o.Jitter = jitter
	}
	d := &Driver{
		o: o, wake: make(chan struct{}, 1), slots: make(chan struct{}, o.Moves), switching: make(chan struct{}, o.Moves), window: o.Moves,
		moves: make(map[task]*move), unreachable: make(map[ring.NodeID]time.Time),
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Parallel returns the number of partitions that are worked on at a time.
func (d *Driver) Parallel() int { return d.o.Moves }

// Start starts the goroutines.
func (d *Driver) Start() {
	d.wg.Go(d.run)
	d.wg.Go(d.dropForeign)
}

// Close stops the work and waits for it.
func (d *Driver) Close() {
	d.cancel()
	d.wg.Wait()
}

// Wake makes the driver check the ring now, because it has changed or a node has come back.
func (d *Driver) Wake() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// run checks the ring repeatedly, and does what is due.
func (d *Driver) run() {
	defer d.stopAll()
	for d.ctx.Err() == nil {
		if r := d.o.Ring(); r != nil && d.check(r) {
			continue // the ring has changed
		}
		t := time.NewTimer(d.o.Jitter(checkInterval))
		select {
		case <-d.ctx.Done():
			t.Stop()
			return
		case <-d.wake:
			t.Stop()
		case <-t.C:
		}
	}
}

// check does what is due for a ring, and reports whether it changed the ring.
func (d *Driver) check(r *ring.Ring) bool {
	s := view{
		ring: r, self: d.o.Self, unreachable: d.watchMembers(r), patience: d.o.Patience, ready: d.ready,
		awaitsIntroduction: d.o.AwaitsIntroduction != nil && d.o.AwaitsIntroduction(r),
		nothingForeign:     func() bool { return d.o.Copies.Clean(r) },
	}
	d.mu.Lock()
	s.window = d.window
	d.rate.of(time.Now(), d.Metrics.Bytes.Load()) // keeps the rate recent for callers of Progress
	d.mu.Unlock()
	what := decide(&s)
	d.startWork(r, &what)
	return d.changeRing(&what)
}

// watchMembers records which members are reachable, and returns a function for how long a member
// has been unreachable.
func (d *Driver) watchMembers(r *ring.Ring) func(ring.NodeID) time.Duration {
	now := time.Now()
	since := make(map[ring.NodeID]time.Time)
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range r.Members {
		id := r.Members[i].ID
		if id == d.o.Self || d.o.Peers.Reachable(id) {
			continue
		}
		since[id] = now
		if before, found := d.unreachable[id]; found {
			since[id] = before
		}
	}
	d.unreachable = since
	return func(id ring.NodeID) time.Duration {
		if at, found := since[id]; found {
			return max(now.Sub(at), 1)
		}
		return 0
	}
}

// changeRing makes the changes of the ring that are due. It reports whether the ring has changed.
func (d *Driver) changeRing(what *decision) (changed bool) {
	if time.Now().Before(d.nextChange) {
		return false
	}
	if steps := what.steps; len(steps.Finish)+len(steps.Switch)+len(steps.Begin) > 0 {
		changed = d.change(func(r *ring.Ring) (*ring.Ring, error) { return ring.Advance(r, d.o.Self, steps) })
		if changed && len(steps.Begin) > 0 {
			d.mu.Lock()
			d.began = time.Now()
			d.mu.Unlock()
		}
	}
	if len(what.retreat) > 0 {
		changed = d.change(func(r *ring.Ring) (*ring.Ring, error) { return ring.Retreat(r, what.retreat) }) || changed
	}
	for _, id := range what.retire {
		changed = d.change(func(r *ring.Ring) (*ring.Ring, error) { return ring.Retire(r, id) }) || changed
	}
	if changed && d.o.Clients() {
		d.postponeChanges(changeInterval)
	}
	return changed
}

// postponeChanges prevents changes of the ring for a while, and then wakes the driver.
func (d *Driver) postponeChanges(t time.Duration) {
	d.nextChange = time.Now().Add(t)
	time.AfterFunc(t, d.Wake)
}

// change makes one change of the ring.
func (d *Driver) change(f func(*ring.Ring) (*ring.Ring, error)) bool {
	r := d.o.Ring()
	if next, err := f(r); err == nil && d.o.Prepare != nil {
		d.o.Prepare(d.ctx, r, next)
	}
	_, err := d.o.Change(d.ctx, f)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case err == nil:
		d.fails, d.reason = 0, ""
		d.Metrics.Changes.Add(1)
		return true
	case d.ctx.Err() != nil:
		return false
	}
	// A stale step is retried soon, because the newer ring is on its way.
	d.fails++
	if !errors.Is(err, ring.ErrStale) && !errors.Is(err, ring.ErrPaused) {
		d.reason = err.Error()
		d.Metrics.Failures.Add(1)
	}
	d.postponeChanges(d.pause(d.fails))
	return false
}

// pause returns the pause after a number of failures.
func (d *Driver) pause(fails int) time.Duration {
	return d.o.Jitter(min(d.o.Retry<<min(fails-1, 10), maxPause))
}

// jitter randomizes a duration by up to a quarter up and down.
func jitter(d time.Duration) time.Duration {
	return d*3/4 + rand.N(d/2+1)
}
