package coordinator

import (
	"kvstore/cluster/collection"
	"kvstore/cluster/hlc"
	"kvstore/cluster/version"
)

// makeEvent makes the event that the call has decided on, and adds it to the object.
func (w *writeOp) makeEvent(o *version.Object) error {
	c := &w.call
	if c.effect == effectEdit {
		return collection.Try(func() { w.dot = c.copy.Seal() })
	}
	seen := o.Context.Newest()
	if c.context != nil {
		seen = max(seen, c.context.Newest())
	}
	at, err := w.timestamp(seen)
	if err != nil {
		return err
	}
	w.dot = version.Dot{Node: w.c.incarnation(w.v, w.part), Time: at}
	dropped, err := c.apply(o, w.dot)
	if open := w.scratch.Opened(); open != nil {
		open.Reload()
	}
	if dropped > 0 {
		w.c.Metrics.ContextsBounded.Add(uint64(dropped))
	}
	return err
}

// apply adds an effect on a string to the object; see version.Object.Update.
func (c *Call) apply(o *version.Object, dot version.Dot) (dropped int, err error) {
	switch c.effect {
	case effectPut:
		dropped, err = o.Update(dot, c.context, version.Sibling{Kind: version.String, Value: c.newValue, Deadline: c.newDeadline})
	case effectRemove:
		dropped, err = o.Update(dot, c.context, version.Sibling{Kind: version.Tombstone})
	case effectAdd:
		if c.Exists {
			dropped, err = o.Increment(dot, c.delta, c.Deadline)
		} else {
			dropped, err = o.Update(dot, nil, version.Sibling{Kind: version.Counter, Delta: c.delta})
		}
	case effectExpire:
		dropped, err = c.expire(o, dot)
	case effectNone:
		// A second run has found that the operation should not have had an effect. The value that
		// was there is written again, over the effect of the first run.
		dropped, err = c.restore(o, dot)
	}
	return dropped, err
}

// timestamp returns a timestamp after seen. A write that has not waited began just now, which spares
// a look at the clock.
func (w *writeOp) timestamp(seen hlc.Timestamp) (hlc.Timestamp, error) {
	if w.kept {
		return w.c.o.Clock.After(seen)
	}
	return w.c.o.Clock.AfterAt(seen, w.began)
}

// expire gives the key another deadline. A counter stays the sum of its siblings: an increment by
// zero carries the deadline.
func (c *Call) expire(o *version.Object, dot version.Dot) (int, error) {
	if c.Counter {
		return o.Increment(dot, 0, c.newDeadline)
	}
	return o.Update(dot, nil, version.Sibling{Kind: version.String, Value: c.Value, Deadline: c.newDeadline})
}

// restore writes the value that the call saw once more.
func (c *Call) restore(o *version.Object, dot version.Dot) (int, error) {
	switch {
	case !c.Exists:
		return o.Update(dot, nil, version.Sibling{Kind: version.Tombstone})
	case c.Counter:
		return o.Increment(dot, 0, c.Deadline)
	}
	return o.Update(dot, nil, version.Sibling{Kind: version.String, Value: c.Value, Deadline: c.Deadline})
}
