package reads

import (
	"bytes"
	"math/bits"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// readOutline lets a read that needs few bytes of a long string compare only outlines; see op.Op.Outline. An
// outline has the whole version, so equal outlines mean equal records. It takes the place of the local answer,
// and its digest goes to the other replicas. It is never merged or repaired: unless all answer Same, the read
// begins again with whole records.
type readOutline struct {
	outlined int  // the length of the local record if its answer is an outline, else 0
	isWhole  bool // outlines or digests have not sufficed
}

// tryOutline follows a TryRead that was not ready, and reports whether s now has an outline. A read that the
// local copy answers alone has tried that in runHere. The caller holds mu.
func (o *readOp) tryOutline(pos int, s *replica.Scratch) bool {
	suits := o.next == nil && o.req.Op.Outline && !o.isWhole
	asksOthers := !o.legacy.validated && o.tally.OK == 0 && !o.fresh.MetBy(1<<uint(pos))
	if !suits || !asksOthers || !o.c.node.Options.Replica.TryOutline(s, o.key) {
		return false
	}
	o.outlined = len(message.Record(s)) + s.Object.Omitted
	return true
}

// concludeOutline is conclude for a read whose local answer is an outline. The caller holds mu.
func (o *readOp) concludeOutline() readState {
	own := o.answered[o.local].object
	agree := o.tally.OK>>uint(o.local)&1 != 0
	for set := o.tally.OK; set != 0; set &= set - 1 {
		agree = agree && bytes.Equal(o.answered[bits.TrailingZeros64(set)].object, own)
	}
	if agree && o.merged.DecodeOutline(own, o.outlined) {
		if o.run(&o.merged, nil); !o.aborted {
			return o.end(nil)
		}
	}
	o.merged.Reset()
	o.readPages, o.isWhole = readPages{}, true
	return o.restart()
}

// read loads the record for another node. An outline suffices if the request has its digest.
func (t *answerTask) read() {
	r := t.c.node.Options.Replica
	s, ready, err := r.TryRead(t.key)
	if !ready && t.digest != 0 {
		ready = r.TryOutline(s, t.key) && message.RecordDigest(s) == t.digest
	}
	if ready {
		t.Loaded(s, err)
	} else {
		r.ReadLater(t)
	}
	r.Release(s)
}

// ReadOmitted implements op.Outliner.
func (o *readOp) ReadOmitted(outline *vclock.Object, beforeEnd, n int) ([]byte, error) {
	return o.c.node.Options.Replica.ReadOmitted(o.key, outline, beforeEnd, n)
}
