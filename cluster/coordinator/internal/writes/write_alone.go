package writes

import (
	"time"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// errNotPlain says that a write needs a writeOp. Nothing was stored.
var errNotPlain = op.Internal("the write does more than replace a string")

// aloneWrite replaces a string in a cluster of one node. It has no route, counts nothing and never
// waits, which saves most of what a writeOp costs.
type aloneWrite struct {
	c      *Coordinator
	to     replicate.Target
	cmd    replicate.Command
	call   op.Run
	runner replicate.Runner
	enc    []byte
}

func (c *Coordinator) newAloneWrite() *aloneWrite {
	w := &aloneWrite{c: c}
	w.runner.Init(c.replicas, &w.to, &w.cmd, &w.call)
	return w
}

// writeAlone is the counterpart of readHere for a plain SET. If it returns false, nothing was done.
func (c *Coordinator) writeAlone(v *quorum.View, partition ring.Partition, token ring.Token, r *op.Request, levels op.Levels, now time.Time) bool {
	isPlain := r.After == nil && r.Op.After == nil && !r.Op.DependsOnValue(r.Args)
	if !isPlain || v.Local[partition] != 0 || c.node.RefusedLastWrite() {
		return false
	}
	w := c.aloneWrites.Get().(*aloneWrite)
	w.to.Aim(v, replica.Key{Token: token, DB: r.DB, Name: r.Key}, levels)
	w.to.Strict = c.node.MakesStrict(v, partition, levels) || c.node.IsAlwaysStrict(r.DB, r.Key)
	w.cmd.Op, w.cmd.Args, w.cmd.Proto, w.cmd.Began = r.Op, r.Args, r.Proto, now
	w.call.Out = r.Out[:0]
	stored := c.node.Options.Replica.Try(w, w.to.Key)
	c.node.Owner.Release(&w.to.Grant)
	r.Out, w.call.Out = w.call.Out, nil
	w.runner.Reset()
	w.to.Key.Name, w.cmd.Args = nil, nil
	c.aloneWrites.Put(w)
	if stored {
		r.Err = nil
		r.Track.End()
		r.Done.Complete(r)
	}
	return stored
}

// MayReplace implements replica.Replacer.
func (*aloneWrite) MayReplace() bool { return true }

// Apply implements replica.Applier.
func (w *aloneWrite) Apply(s *replica.Scratch) (_ []byte, err error) {
	c, o := w.c, &s.Object
	isQuiet := c.node.View() == w.to.View && !c.IsHeld(w.to.Key.Token) && c.node.Notifies() == 0
	if !isQuiet || o.Collection.Used {
		return nil, errNotPlain
	}
	if w.to.Strict {
		err = w.runStrict(s)
	} else {
		err = w.runSloppy(s)
	}
	if err != nil {
		return nil, errNotPlain
	}
	s.Reported, s.InOrder = true, true
	w.enc = o.Append(w.enc[:0])
	return w.enc, nil
}

func (w *aloneWrite) runSloppy(s *replica.Scratch) error {
	if s.Object.Term != 0 || w.runner.Run(s, &s.Object) != nil || !w.puts() {
		return errNotPlain
	}
	return w.runner.MakeEvent(&s.Object)
}

// runStrict needs a tenure that asks for no read, and a journal that does not hold the key.
func (w *aloneWrite) runStrict(s *replica.Scratch) error {
	c, o := w.c, &s.Object
	need := c.node.Owner.Admit(&w.to.Grant, w.to.Lead(), c.replicas.StrictIntent(false, w.to.Key, o))
	if need != owner.Nothing || o.Term > w.to.Grant.Tenure.Term {
		return errNotPlain
	}
	if c.node.Options.Replica.IsFrozen() || !c.txns.JournalAdmits(&w.to, w.to.Key) {
		return errNotPlain
	}
	inherited, err := w.runner.RunStrict(s, o, false)
	if err != nil || !w.puts() {
		return errNotPlain
	}
	return w.runner.MakeVersion(o, inherited)
}

// puts reports whether the run has replaced the string.
func (w *aloneWrite) puts() bool {
	return w.call.Does() == op.Puts && w.call.Context() == nil && !w.call.IsImplied()
}
