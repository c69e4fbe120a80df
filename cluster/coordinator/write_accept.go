package coordinator

import (
	"fmt"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// acceptWrite runs a write that another node has forwarded: that node takes this one for the soft
// primary. A fallback runs it only if the message says that it is one.
func (c *Coordinator) acceptWrite(v *view, from ring.NodeID, m *wire.Message) {
	levels := levelsOf(m).Or(c.Defaults())
	w, now := c.getWrite(v, replica.Key{Token: m.Token, DB: m.DB, Name: m.Key}, c.o.Ops[string(m.Op)], m.Args, levels), time.Now()
	if w.op == nil && string(m.Op) == op.Transaction.Name {
		w.op = op.Transaction
	}
	sending, age := c.sendingOf(c.peerIn(v, from), m, now, transferTime(sizeOf(m.Key, m.Args))+elementTime(len(m.Args)))
	w.proto, w.kept, w.began, w.deadline = m.Proto, m.Lasting, now, now.Add(m.Timeout-age)
	w.origin, w.originID, w.sending = from, m.ID, sending
	if status, text := w.accept(m); status != wire.OK {
		reply := wire.Message{Kind: wire.WriteReply, ID: m.ID, Status: status, Body: []byte(text)}
		_ = c.send(from, v, &reply)
		c.putWrite(w)
		return
	}
	if pos := v.replicaPosition(w.part, from); m.Flags&wire.Refuses == 0 && w.sufficesWith(pos) {
		w.originPos = pos
	}
	w.begin(true)
}

// sufficesWith reports whether this node and the one at a position are a quorum. If that one has forwarded
// the write, it needs no further answer.
func (w *writeOp) sufficesWith(pos int) bool {
	areReplicas := pos >= 0 && w.local >= 0 && !w.undecided
	return areReplicas && w.tally.metBy(1<<uint(pos)|1<<uint(w.local)) && w.passedOver() == 0
}

// accept decides whether this node runs a forwarded write, and which nodes are to acknowledge it.
// Nothing was done if the status is not OK.
func (w *writeOp) accept(m *wire.Message) (s wire.Status, text string) {
	v, part := w.v, w.part
	switch {
	case m.Timeout > 0 && (w.deadline.Before(w.began) || w.c.isAbandoned(w.sending)):
		return wire.Expired, ""
	case v.leaving:
		return wire.WrongEpoch, ""
	case w.op == nil || !w.op.Write:
		return wire.NotReplica, fmt.Sprintf("operation %q of partition %d", m.Op, part)
	case v.local[part] < 0 && !v.isFallbackFor(part, m):
		return w.c.misplacedStatus(v, m), fmt.Sprintf("operation %q of partition %d", m.Op, part)
	}
	err := w.choose()
	if w.undecided = err == errUndecided; w.undecided {
		return wire.OK, ""
	}
	return statusOf(err), ""
}
