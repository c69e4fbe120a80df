// Package repeat submits the requests of this node's clients again after an attempt that has stored nothing.
//
// Each way to run a request makes one attempt, and offers its failure to Take. message.Traits says whether the error
// may pass. The request is then repeated if something explains that error:
//
//	explanation                                            the request gets
//	its partition moves, or the ring has changed           the time of a handover
//	it is strict, and enough replicas are connected        the same
//	it has waited for a quiet node, or behind slow work    another timeout
//
// A timeout that the client has set allows no more time. A write whose outcome is unknown belongs to package
// retry.
//
// Repeats must not feed a spike. So a full queue is final, a client that has left gets none, and the pause between
// them doubles. A request also keeps its place in the server's window of admitted work meanwhile, unless it is idle
// (op.NoteIdle).
//
// All methods may be called concurrently.
package repeat

import (
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// maxPause bounds the time between two attempts. It is little for a client, and allows ten attempts a second.
const maxPause = 100 * time.Millisecond

// Failure is an attempt that has ended with an error. Key and Args are borrowed, and Request.Submitted is set.
type Failure struct {
	Request *op.Request
	Key     []byte
	Args    [][]byte
	Epoch   ring.Epoch // of the ring by which the attempt was made
	Err     error
	// NeedsLeader says that the request has turned out to be strict, whatever its levels say.
	NeedsLeader bool
	// Again makes the next attempt in the same way. If it is nil, the request is submitted anew.
	Again func(*op.Request)
}

// Repeater repeats the requests of one node.
type Repeater struct {
	node     *nodestate.Node
	submit   func(*op.Request)
	programs func() op.Programs
}

// New returns a repeater that begins its attempts by submit.
func New(node *nodestate.Node, submit func(*op.Request), programs func() op.Programs) *Repeater {
	return &Repeater{node, submit, programs}
}

// repetition is a client's request from its first failure on. It owns the requests of the further attempts.
type repetition struct {
	*Repeater
	request   *op.Request
	key       []byte
	args      [][]byte
	err       error // of the last attempt
	again     func(*op.Request)
	deadline  deadline.Deadline
	excusedAt time.Time // see allowProgress
	pause     work.Backoff
}

// Take takes over a request, unless it returns false. It does not block.
func (c *Repeater) Take(f Failure) bool {
	r := f.Request
	if !message.TraitsOf(f.Err).MayRepeat(!r.Op.Write || r.OnlyReads) || r.HasNeighbours() {
		return false
	}
	p, isRepeat := r.Done.(*repetition)
	if !isRepeat {
		p = c.newRepetition(r)
	}
	if !p.isWanted() || !p.allowTime(&f) || !p.hasTime() {
		return false
	}
	if p.err, p.again = f.Err, f.Again; p.again == nil {
		p.again = c.submit
	}
	if !isRepeat {
		p.keep(f.Key, f.Args)
	}
	pause := p.pause.Next()
	id, ok := c.node.Waiters.Park(p, inflight.SizeOf(p.key, p.args))
	if ok {
		c.node.Timers.Set(id, inflight.WakeRing, pause)
	}
	return ok
}

// newRepetition leaves a request the rest of its timeout. Its first attempt has had reasons for any time beyond that.
func (c *Repeater) newRepetition(r *op.Request) *repetition {
	now := time.Now()
	levels, timeout := c.node.LevelsAndTimeout(r.Levels, r.Op.Write)
	spent := now.Sub(c.node.TimeAt(r.Submitted))
	d := c.node.Deadline(now, max(timeout-spent, 0), levels.Limit-spent)
	return &repetition{Repeater: c, request: r, deadline: d, pause: work.Backoff{Least: inflight.Tick, Most: maxPause}}
}

func (p *repetition) keep(key []byte, args [][]byte) {
	if _, p.key, p.args = inflight.Keep(nil, key, slices.Clone(args)); key == nil {
		p.key = nil
	}
}

// isWanted reports whether the client still waits, and may still be served.
func (p *repetition) isWanted() bool {
	n, r := p.node, p.request
	return !n.HasLeft(nodestate.SendingOfClient(r), time.Now()) && !n.HasRefusedHeldSince(r.Submitted) && !n.View().Leaving
}

// hasTime reports whether another attempt could end in time. One that is cut short would leave a write in doubt. Each
// attempt of a patient request may wait up to its limit, so none begins after the first one's.
func (p *repetition) hasTime() bool {
	n, r := p.node, p.request
	isOver := n.IsPatient(r) && n.Uptime()-time.Duration(r.Submitted) >= liveness.Limit
	return !isOver && p.deadline.Left(time.Now()) > n.Timeout(r)/4
}

// Resume implements inflight.Resumer: it makes the next attempt.
func (p *repetition) Resume(why inflight.Reason) {
	r := p.request
	next := r.NextAttempt(p.key, p.args)
	next.Done = p
	if r.Levels.Timeout != 0 {
		next.Levels.Timeout = cmp.Or(p.deadline.Left(time.Now()), -1)
		next.Effective.Timeout = next.Levels.Timeout
	}
	if why == inflight.WakeDeadline || next.Levels.Timeout < 0 || !p.isWanted() {
		p.node.Refuse(next, p.err)
		return
	}
	p.node.Metrics.Repeated.Add(1)
	p.again(next)
}

// Complete implements op.Completer: the client gets the outcome of the last attempt.
func (p *repetition) Complete(last *op.Request) {
	r := p.request
	r.Out, r.Err, r.More, r.Needs = last.Out, last.Err, last.More, last.Needs
	r.Found, r.Examined, r.Recovered = last.Found, last.Examined, last.Recovered
	if r.Sight != nil {
		*r.Sight = op.Sight{} // no later attempt has seen the moment of Submit
	}
	r.Track.End()
	r.Done.Complete(r)
}
