package coordinator

import (
	"kvstore/cluster/hlc"
	"kvstore/cluster/version"
)

// A write that is under way when the lead goes moves with it, and the next holder runs its own writes on
// top. An increment replaces nothing, so a replica can hold it beside this write before it gets this write
// from here. That replica cannot tell the increment from one that the write has missed, and answers Stale.

// handOver notes that the request with a stamp gets the object. A second run would take back what
// clients of the next holder have seen. The caller holds mu.
func (w *writeOp) handOver(asked hlc.Timestamp) {
	if w.strict || asked == 0 || w.handedAt != 0 {
		return
	}
	w.handedAt, w.final = asked, w.final || w.depends()
}

// isContinuedBy reports whether the answer of a stale replica shows only what later holders of the lead
// have made of the write. The caller holds mu.
func (w *writeOp) isContinuedBy(answer []byte) bool {
	if w.group == nil {
		return continues(answer, w.enc, w.handedAt)
	}
	for r := (fields{rest: answer}); r.more(); {
		_, key, held := r.entry()
		if k := w.group.b.find(key.DB, key.Name); k == nil || !continues(held, k.effect, w.handedAt) {
			return false
		}
	}
	return true
}

// continues reports whether all that a held object has beyond a sent one was written after it and after
// a time, one write on top of the other: increments, and a value if that has replaced the sent one.
func continues(heldBytes, sentBytes []byte, after hlc.Timestamp) bool {
	var held, sent version.Object
	if held.Decode(heldBytes) != nil || sent.Decode(sentBytes) != nil || sent.Newest() == nil {
		return false
	}
	own := sent.Newest().Dot
	hasValue := held.Has(own)
	for _, s := range held.Siblings {
		if sent.Has(s.Dot) {
			continue
		}
		isValue := s.Kind != version.Counter
		if s.Time <= own.Time || s.Time <= after && s.Node != own.Node || isValue && hasValue {
			return false
		}
		hasValue = hasValue || isValue
	}
	return true
}
