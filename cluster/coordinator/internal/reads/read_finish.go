package reads

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/repeat"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/storage/budget"
)

// run runs the operation on the object.
func (o *readOp) run(object *vclock.Object, buf []byte) {
	if o.next != nil {
		o.result = object
		return
	}
	now := o.clock().UnixMilli()
	if object.Term != 0 {
		now = o.c.node.Millis(o.now)
	}
	if o.needsLeader(object, now) {
		o.aborted = true
		return
	}
	if o.hasReplyOn(object, now) {
		o.req.Found, o.req.Examined = true, 0
		return
	}
	if o.req.NeedsQuery && object.Paged() {
		o.abort(object)
		return
	}
	c := &o.call
	c.Reset()
	c.Args, c.Key, c.DB, c.Proto, c.ClusterID = o.args, o.key.Name, o.key.DB, o.req.Proto, o.v.Ring.ClusterID
	c.Load(object, now, buf)
	o.req.Out = o.req.Out[:0]
	c.Out = o.req.Out
	c.OpenWith(o, nil)
	if err := c.Do(o.req.Op); o.scratch != nil {
		o.ran(object, err)
	} else if err != nil { // memory is short, or lacks the bytes that an outline omits
		o.abort(object)
	}
	o.c.node.Metrics.CountSiblings(c)
	o.req.Out, o.req.Found, o.req.Examined = c.Out, c.Exists, len(c.Value)
	if c.Out = nil; o.req.Sight != nil {
		o.req.Sight.Event, o.req.Sight.Term = object.NewestDot(), object.Term
	}
}

// finish answers the client, or what the read is part of, and gives the read back. No lock is held.
func (o *readOp) finish() {
	c, err := o.c, o.err
	if err == nil && o.damaged {
		o.repairLocal()
	}
	if o.handOver() {
		c.putRead(o)
		return
	}
	if o.next != nil {
		o.passOn()
		return
	}
	if err != nil && o.repeat() {
		c.putRead(o)
		return
	}
	r := o.req
	c.node.Metrics.Count(err)
	r.Err, r.Needs = err, c.node.Options.Flusher.Of(uint64(o.key.Token))
	if err != nil {
		r.Out = r.Out[:0]
	}
	c.putRead(o)
	r.Done.Complete(r)
}

// passOn ends a read that is a part of a write. A leader takes the result for decided, so the local copy counts only once
// it is flushed, like the others.
func (o *readOp) passOn() {
	flusher, at := o.c.node.Options.Flusher, flush.None
	if o.err == nil && o.collects != 0 {
		at = flusher.Of(uint64(o.key.Token))
	}
	if flusher.Has(at) {
		(*flushedRead)(o).Flushed(0, nil)
	} else {
		flusher.Await(at, flush.Urgent, (*flushedRead)(o), 0)
	}
}

// flushedRead implements flush.Waiter for passOn.
type flushedRead readOp

func (f *flushedRead) Flushed(_ uint64, err error) {
	o := (*readOp)(f)
	if err != nil {
		o.err = op.ErrTimeout
	} else if o.err == nil && o.collects != 0 {
		o.noteDecided()
	}
	o.next.ReadDone(o.result, o.err)
	o.c.putRead(o)
}

// repeat reports whether a client's read that has failed gets another attempt.
func (o *readOp) repeat() bool {
	o.req.Submitted = o.c.node.UptimeAt(o.submitted)
	return o.c.repeats.Take(repeat.Failure{Request: o.req, Key: o.key.Name, Args: o.args, Epoch: o.v.Epoch, Err: o.err})
}

// putRead gives a read back for its next use.
func (c *Coordinator) putRead(o *readOp) {
	o.mu.Lock()
	large := cap(o.mem) > inflight.MaxKept || cap(o.enc) > inflight.MaxKept
	for i := range o.answered {
		large = large || cap(o.answered[i].object) > inflight.MaxKept
	}
	o.state, o.now, o.err, o.req, o.next, o.v, o.result, o.saw = readIdle, time.Time{}, nil, nil, nil, nil, nil, nil
	o.others, o.takesOutrun, o.damaged, o.loading = false, false, false, false
	o.readPages, o.readStrict, o.readDigests = readPages{}, readStrict{}, readDigests{}
	o.legacy = syncLegacy{}
	o.merged.Reset()
	o.call.Reset()
	o.mu.Unlock()
	if !large {
		c.readOps.Put(o)
	}
}

// Reserve implements op.Reserver. A read that finds memory short goes on as a query, which can wait.
func (o *readOp) Reserve(bytes int) error { return budget.TryReserve(bytes) }
