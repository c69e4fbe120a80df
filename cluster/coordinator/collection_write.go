package coordinator

import (
	"kvstore/cluster/collection"
	"kvstore/cluster/hlc"
	"kvstore/cluster/replica"
	"kvstore/cluster/version"
	"kvstore/cluster/wire"
)

// Collection implements op.Opener.
func (w *writeOp) Collection(o *version.Object) *collection.Copy {
	return w.c.o.Replica.Collection(w.scratch, w.key, o, w)
}

// NextDot implements collection.Writer.
func (w *writeOp) NextDot(seen hlc.Timestamp) (version.Dot, error) {
	at, err := w.timestamp(seen)
	return version.Dot{Node: w.c.incarnation(w.v, w.part), Time: at}, err
}

// Alone implements collection.Writer. Any other member could be a fallback, or hold an old copy.
func (w *writeOp) Alone() bool { return len(w.v.ring.Members) == 1 }

// encode returns the record that stores o, and sets what the other replicas get.
func (w *writeOp) encode(s *replica.Scratch, o *version.Object) (record []byte, err error) {
	if !o.Collection.Used {
		w.enc = o.Append(w.enc[:0])
		return w.enc, nil
	}
	if record, err = w.c.o.Replica.Encode(s, w.key, o); err == nil && !w.isAlone() {
		w.enc = s.Opened().AppendPart(w.enc[:0])
	}
	return record, err
}

// mergeCollection is merge where either side has a collection. Only siblings make a write stale: a
// replica that has missed earlier parts still acknowledges this one.
func (t *mergeTask) mergeCollection(s *replica.Scratch) ([]byte, error) {
	held, sent := &s.Object, &s.Other
	t.stale = t.flags&wire.Covering != 0 && !sent.CoversSiblings(held) && (!held.CoversSiblings(sent) || hasUnseenSibling(held, sent))
	write, err := t.c.o.Replica.MergeCollection(s, t.key)
	if write != nil && t.holder != 0 && sent.Paged() && s.Merged.Collection.Summary.Living != sent.Collection.Summary.Living {
		t.v.overtook(t.key.Token)
	}
	if t.stale && err == nil {
		t.enc = s.Merged.Append(t.enc[:0])
	}
	return write, err
}

// Vanished serves op.Call.Vanished.
func (w *writeOp) Vanished() hlc.Timestamp { return w.c.o.Replica.Vanished(w.key.Token) }
