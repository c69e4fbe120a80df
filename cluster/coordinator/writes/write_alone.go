package writes

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// errNotPlain says that a write needs a writeOp. Nothing was stored.
var errNotPlain = op.Internal("the write does more than replace a string")

// aloneWrite replaces a string in a cluster of one node. It has no route, counts nothing and never
// waits, which saves most of what a writeOp costs.
type aloneWrite struct {
	c         *Coordinator
	v         *quorum.View
	token     ring.Token
	partition ring.Partition
	now       time.Time
	call      op.Run
	op        *op.Op
	enc       []byte
}

// writeAlone is the counterpart of readHere for a plain SET. If it returns false, nothing was done.
func (c *Coordinator) writeAlone(v *quorum.View, partition ring.Partition, token ring.Token, r *op.Request, now time.Time) bool {
	isPlain := r.After == nil && r.Op.After == nil && !r.Op.DependsOnValue(r.Args)
	if !isPlain || v.Local[partition] != 0 || c.node.RefusedLastWrite() {
		return false
	}
	w := c.aloneWrites.Get().(*aloneWrite)
	w.v, w.token, w.partition, w.now, w.op = v, token, partition, now, r.Op
	call := &w.call
	call.Args, call.Key, call.DB, call.Proto = r.Args, r.Key, r.DB, r.Proto
	call.ClusterID, call.MaxValue, call.Out = v.Ring.ClusterID, c.node.Options.MaxValue, r.Out[:0]
	stored := c.node.Options.Replica.Try(w, replica.Key{Token: token, DB: r.DB, Name: r.Key})
	r.Out, call.Out = call.Out, nil
	call.Reset()
	c.aloneWrites.Put(w)
	if stored {
		r.Err = nil
		r.Track.End()
		r.Owner.Complete(r)
	}
	return stored
}

// MayReplace implements replica.Replacer.
func (*aloneWrite) MayReplace() bool { return true }

// Apply implements replica.Applier.
func (w *aloneWrite) Apply(s *replica.Scratch) ([]byte, error) {
	c, call, o := w.c, &w.call, &s.Object
	isQuiet := c.node.View() == w.v && !c.IsHeld(w.token) && c.node.Notifies() == 0
	if o.Term != 0 || o.Collection.Used || !isQuiet {
		return nil, errNotPlain
	}
	call.Load(o, w.now.UnixMilli(), s.Buf[:0])
	if w.op.Run(&call.Call); call.Does() != op.Puts || call.Context() != nil || len(call.Key) > op.MaxKey {
		return nil, errNotPlain
	}
	at, err := c.node.Options.Clock.AfterAt(o.Context.Newest(), w.now)
	if err != nil || c.node.Options.Replica.WaitForFlush(call.DB) != nil {
		return nil, errNotPlain
	}
	if dropped, err := call.Apply(o, vclock.Dot{Node: c.node.Incarnation(w.v, w.partition), Time: at}); err != nil || dropped > 0 {
		return nil, errNotPlain
	}
	s.Reported, s.InOrder = true, true
	w.enc = o.Append(w.enc[:0])
	return w.enc, nil
}
