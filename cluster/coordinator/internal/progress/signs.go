package progress

import (
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Sender is a node that waits for the answer to one request.
type Sender struct {
	Node ring.NodeID
	ID   uint64 // of the request there
}

// Sign tells a sender that its request still runs, and moves the receiver's deadline of it. It only queues the message.
func (t *Ticker) Sign(to Sender, d *deadline.Deadline, now time.Time) {
	if d.MayBegin(now) && t.send(to.Node, to.ID, 0) {
		d.SentSign(now, t.host.RoundTripTo(to.Node)/2)
	}
}

// Relay passes on the sign of a node to which this one has passed a request.
func (t *Ticker) Relay(to Sender) {
	t.send(to.Node, to.ID, 0) // if the connection is gone, the sender knows
}

// TellIdle tells a sender that its request only waits for time to pass. That is no sign, and moves no deadline.
func (t *Ticker) TellIdle(to Sender) { t.send(to.Node, to.ID, wire.Idle) }

// Watch calls a function once in deadline.Every, until it returns false. The function calls Sign.
func (t *Ticker) Watch(beat func(now time.Time) (goesOn bool)) {
	t.add(&source{of: beatFunc(beat)}, time.Now().Add(deadline.Every))
}

type beatFunc func(now time.Time) bool

func (f beatFunc) beat(now time.Time) bool { return f(now) }

// Run is a request of another node that runs here. The methods of a nil Run do nothing.
type Run struct {
	t      *Ticker
	to     Sender
	source source

	mu      sync.Mutex
	waits   deadline.Deadline  // guarded by mu: the sender waits at least so long
	works   *deadline.Deadline // guarded by mu: the signs end then; nil for never
	stopped bool               // guarded by mu
}

// Keep sends signs for a request with a deadline, until Stop.
func (t *Ticker) Keep(to Sender, d deadline.Deadline) *Run {
	return t.start(&Run{to: to, waits: d.AtLimit()})
}

// KeepWorking is Keep for long work that may hang on a disk. Beyond the deadline, its signs need Moved, or
// time from AllowWork.
func (t *Ticker) KeepWorking(to Sender, d deadline.Deadline) *Run {
	return t.start(&Run{to: to, waits: d.AtLimit(), works: &d})
}

func (t *Ticker) start(r *Run) *Run {
	now := time.Now()
	r.t, r.source.of = t, r
	t.add(&r.source, now.Add(min(deadline.Every, r.waits.Left(now)/2)))
	return r
}

// AllowWork leaves a run of KeepWorking the time of a step that tells of no progress.
func (r *Run) AllowWork(now time.Time, needs time.Duration) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.works != nil {
		r.works.AllowWork(now, needs)
	}
}

// KeepOn makes a run of KeepWorking one of Keep, because what is left of it cannot hang.
func (r *Run) KeepOn() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.works = nil
}

// isWorking reports whether signs are due. The caller holds mu.
func (r *Run) isWorking(now time.Time) bool {
	if r.works == nil {
		return true
	}
	r.works.AllowProgress(r.t.MovedAt(), liveness.Allowance)
	return r.works.MayBegin(now)
}

func (r *Run) beat(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.stopped && r.isWorking(now) {
		r.t.Sign(r.to, &r.waits, now)
	}
	return r.waits.MayBegin(now)
}

// Stop ends the signs. None follows the answer.
func (r *Run) Stop() {
	if r == nil {
		return
	}
	r.t.remove(&r.source)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
}

// IsGivenUp reports whether the sender may have given up. Its client may have written something else since, so the
// request must not commit.
func (r *Run) IsGivenUp() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.waits.MayBegin(time.Now())
}
