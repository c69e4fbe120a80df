package coordinator

import (
	"kvstore/cluster/collection"
	"kvstore/cluster/hlc"
	"kvstore/cluster/op"
	"kvstore/cluster/version"
)

// makeEvent makes the event that the call has decided on, and adds it to the object.
func (w *writeOp) makeEvent(o *version.Object) error {
	c := &w.call
	if c.Does() == op.Edits {
		return collection.Try(func() { w.dot = c.Opened().Seal() })
	}
	seen := o.Context.Newest()
	if c.Context() != nil {
		seen = max(seen, c.Context().Newest())
	}
	at, err := w.timestamp(seen)
	if err != nil {
		return err
	}
	w.dot = version.Dot{Node: w.c.incarnation(w.v, w.part), Time: at}
	dropped, err := c.Apply(o, w.dot)
	if open := w.scratch.Opened(); open != nil {
		open.Reload()
	}
	if dropped > 0 {
		w.c.Metrics.ContextsBounded.Add(uint64(dropped))
	}
	return err
}

// timestamp returns a timestamp after seen. A write that has not waited began just now, which spares
// a look at the clock.
func (w *writeOp) timestamp(seen hlc.Timestamp) (hlc.Timestamp, error) {
	if w.kept {
		return w.c.o.Clock.After(seen)
	}
	return w.c.o.Clock.AfterAt(seen, w.began)
}
