package coordinator

import (
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// encode returns the record that stores o, and sets what the other replicas get.
func (w *writeOp) encode(s *replica.Scratch, o *vclock.Object) (record []byte, err error) {
	if !o.Collection.Used {
		w.enc = o.Append(w.enc[:0])
		return w.enc, nil
	}
	if record, err = w.c.node.Options.Replica.Encode(s, w.To.Key, o); err == nil && !w.To.IsAlone() {
		w.enc = s.Opened().AppendPart(w.enc[:0])
	}
	return record, err
}

// mergeCollection is merge where either side has a collection. Only siblings make a write stale: a
// replica that has missed earlier parts still acknowledges this one.
func (t *mergeTask) mergeCollection(s *replica.Scratch) ([]byte, error) {
	held, sent := &s.Object, &s.Other
	leavesSiblings := t.flags&wire.Covering != 0 && !sent.CoversSiblings(held)
	t.stale = leavesSiblings && (!held.CoversSiblings(sent) || hasUnseenSibling(held, sent))
	write, err := t.c.node.Options.Replica.MergeCollection(s, t.key)
	storesPart := write != nil && t.holder != 0 && sent.Paged()
	if storesPart && s.Merged.Collection.Summary.Living != sent.Collection.Summary.Living {
		t.overtook()
	}
	if t.stale && err == nil {
		t.enc = s.Merged.Append(t.enc[:0])
	}
	return write, err
}
