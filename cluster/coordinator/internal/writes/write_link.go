package writes

import (
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/vclock"
)

// beginLink comes before a run on an object.
func (w *writeOp) beginLink(base *vclock.Object) {
	if w.link = w.link[:0]; !w.To.IsAlone() {
		w.link = lineage.BeginLink(w.link, w.To.Key.Token, base)
	}
}

// endLink follows a run that has made a version.
func (w *writeOp) endLink(made *vclock.Object) {
	if len(w.link) > 0 {
		var room [2 * lineage.NameSize]byte
		w.link = lineage.EndLink(w.link, made, lineage.AppendSignature(room[:0], w.Cmd.Attempt.Name, w.call.Out))
	}
}

// answerInquiry sets the reply of lineage.Inquire.
func (w *writeOp) answerInquiry(o *vclock.Object) {
	r, k := w.c.node.Options.Replica, w.To.Key
	w.call.Out = lineage.AppendState(w.call.Out[:0], o, max(r.Collected(k.Token), r.Horizon(k.DB)), w.To.Strict)
}
