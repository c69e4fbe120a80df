package coordinator

import (
	"fmt"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/wire"
)

// acceptWrite runs a write that another node has forwarded: that node takes this one for the soft
// primary. A fallback runs it only if the message says that it is one.
func (c *Coordinator) acceptWrite(v *view, from ring.NodeID, m *wire.Message) {
	w := c.getWrite()
	part, now := v.ring.PartitionOf(m.Token), time.Now()
	sending, age := c.sendingOf(c.peerIn(v, from), m, now, transferTime(sizeOf(m.Key, m.Args))+elementTime(len(m.Args)))
	w.writeCommand = writeCommand{
		v: v, op: c.o.Ops[string(m.Op)], key: replica.Key{Token: m.Token, DB: m.DB, Name: m.Key}, args: append(w.args[:0], m.Args...), proto: m.Proto,
		levels: op.Levels{W: op.Level(m.W), R: op.Level(m.R), Mode: op.Mode(m.Mode), Timeout: m.Timeout}.Or(c.Defaults()),
		part:   part, began: now, deadline: now.Add(m.Timeout - age), mem: w.mem, kept: m.Lasting,
	}
	if w.op == nil && string(m.Op) == Transaction.Name {
		w.op = Transaction
	}
	w.writeSource = writeSource{origin: from, originID: m.ID, sending: sending, originPos: -1}
	if status, text := c.admitWrite(w, m); status != wire.OK {
		reply := wire.Message{Kind: wire.WriteReply, ID: m.ID, Status: status, Body: []byte(text)}
		_ = c.send(from, v, &reply)
		c.putWrite(w)
		return
	}
	// The node that has forwarded the write is often a replica itself. If its acknowledgement and this
	// node's suffice, it needs no further answer.
	if pos := v.replicaPosition(part, from); pos >= 0 && w.local >= 0 && m.Flags&wire.Refuses == 0 &&
		w.tally.metBy(1<<uint(pos)|1<<uint(w.local)) && w.passedOver() == 0 {
		w.originPos = pos
	}
	w.begin()
}

// admitWrite decides whether this node runs a forwarded write, and which nodes are to acknowledge it.
// Nothing was done if the status is not OK.
func (c *Coordinator) admitWrite(w *writeOp, m *wire.Message) (s wire.Status, text string) {
	v, part := w.v, w.part
	here := int(v.local[part])
	switch {
	case m.Timeout > 0 && (w.deadline.Before(w.began) || c.isAbandoned(w.sending)):
		return wire.Expired, ""
	case v.leaving:
		return wire.WrongEpoch, ""
	case w.op == nil || !w.op.Write:
		return wire.NotReplica, fmt.Sprintf("operation %q of partition %d", m.Op, part)
	case here < 0 && (m.Flags&wire.Fallback == 0 || v.fallbackAt(part, v.self) < 0):
		return c.misplacedStatus(v, m), fmt.Sprintf("operation %q of partition %d", m.Op, part)
	}
	t, possible := w.tallyBy(v)
	usable, _, unknown := v.survey(part)
	t.bad = v.placements[part].writers() &^ w.assign(usable, unknown)
	if !possible || t.hopeless() || here < 0 && unknown != 0 {
		if possible && (unknown != 0 || v.undecided(part, w.levels.Mode, w.levels.W.IsLocal())) {
			text = errUndecided.Error()
		}
		return wire.NoQuorum, text
	}
	w.tally = t
	// Replicas before this one in the preference list may still run writes.
	if here >= 0 && first(usable, usable) != here {
		v.unsettle(part)
	}
	return wire.OK, ""
}
