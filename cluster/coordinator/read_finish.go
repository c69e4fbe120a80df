package coordinator

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// run runs the operation on the object.
func (o *readOp) run(object *vclock.Object, buf []byte) {
	if o.next != nil {
		o.result = object
		return
	}
	if o.pending {
		o.aborted = true
		return
	}
	now := o.clock().UnixMilli()
	if object.Term != 0 {
		now = o.c.node.Millis(o.now)
		if o.aborted = o.needsLeader(object, now); o.aborted {
			return
		}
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
	} else if err != nil { // memory is short
		o.aborted, o.agreed = true, object.Digest()
	}
	o.req.Out, o.req.Found = c.Out, c.Exists
	c.Out = nil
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
		o.next.ReadDone(o.result, err)
		c.putRead(o)
		return
	}
	r := o.req
	c.node.Metrics.Count(err)
	r.Err = err
	if err != nil {
		r.Out = r.Out[:0]
	}
	c.putRead(o)
	r.Owner.Complete(r)
}

// putRead gives a read back for its next use.
func (c *readCoordinator) putRead(o *readOp) {
	o.mu.Lock()
	large := cap(o.mem) > maxKept || cap(o.enc) > maxKept
	for i := range o.answered {
		large = large || cap(o.answered[i].object) > maxKept
	}
	o.state, o.now, o.err, o.req, o.next, o.v, o.result, o.saw = readIdle, time.Time{}, nil, nil, nil, nil, nil, nil
	o.others, o.damaged, o.loading = false, false, false
	o.readPages, o.readStrict = readPages{}, readStrict{}
	o.legacy = syncLegacy{}
	o.merged.Reset()
	o.call.Reset()
	o.mu.Unlock()
	if !large {
		c.readOps.Put(o)
	}
}

// ReadKey reads a key for this node itself. The key is borrowed until then is called, and the object is valid
// during that call.
func (c *readCoordinator) ReadKey(k replica.Key, l op.Levels, then func(*vclock.Object, error)) {
	v, own := c.node.View(), &ownRead{k.Token, l.R, then}
	_, t := own.Need(v)
	o := c.readOps.Get().(*readOp)
	o.req, o.next, o.args = nil, own, o.args[:0]
	o.start(v, v.Ring.PartitionOf(k.Token), k, t, l, l.Timeout)
}

// ownRead is the reader of ReadKey.
type ownRead struct {
	token ring.Token
	level op.Level
	then  func(*vclock.Object, error)
}

func (r *ownRead) Need(v *view) (op.Level, tally) {
	t, _ := newTally(r.level, &v.Placements[v.Ring.PartitionOf(r.token)])
	return r.level, t
}

func (r *ownRead) ReadDone(o *vclock.Object, err error) { r.then(o, err) }
