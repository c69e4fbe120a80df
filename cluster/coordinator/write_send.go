package coordinator

import "kvstore/cluster/wire"

// message returns the message that brings the object to other nodes. It asks for no acknowledgement
// unless the write waits. The caller holds mu, and calls putMessage.
func (w *writeOp) message() *wire.Message {
	m := w.c.getMessage()
	m.Kind, m.ID, m.Timeout = wire.Replicate, w.id, w.left()
	m.Token, m.DB, m.Key, m.Object = w.key.Token, w.key.DB, w.key.Name, w.enc
	if w.group != nil {
		m.Kind = wire.ReplicateMany
	} else if w.call.Covers() {
		m.Flags |= wire.Covering
	}
	switch {
	case w.id == 0:
		m.Flags |= wire.NoAck
	case w.originPos >= 0:
		m.Flags |= wire.Later // the client is answered elsewhere
	}
	return m
}

// sendAll sends the object to the other replicas that can be reached, and to the fallbacks of the rest.
// The caller holds mu.
func (w *writeOp) sendAll() {
	if w.originPos >= 0 && w.assigned.fallback[w.originPos] != 0 {
		w.originPos = -1 // it has just come back, and does not get the object
	}
	m := w.message()
	w.tally.bad, w.relays = 0, 0
	served := w.tally.ok // this node, and the nodes that have the object already
	if w.v.placements[w.part].ndcs > 1 {
		served |= w.relay(m)
	}
	for i := range w.v.lists[w.part] {
		if served>>uint(i)&1 != 0 {
			continue
		}
		m.Origin, m.Body = 0, nil
		if i == w.originPos {
			m.Origin, m.Body = w.originID, w.call.Out
		}
		if !w.send(m, i) {
			w.replace(i)
		}
	}
	w.c.putMessage(m)
}

// resend is send for a position that sendAll has not served. The caller holds mu.
func (w *writeOp) resend(pos int) bool {
	m := w.message()
	defer w.c.putMessage(m)
	return w.send(m, pos)
}

// send sends the object to the node that serves a position; false when it cannot be reached. The
// caller holds mu.
func (w *writeOp) send(m *wire.Message, pos int) bool {
	to := w.v.nodeAt(w.part, pos, &w.assigned)
	m.Flags &^= wire.Fallback
	if w.assigned.fallback[pos] != 0 {
		m.Flags |= wire.Fallback
		m.Target, m.Origin, m.Body = w.v.idAt(w.part, pos), 0, nil
	}
	reached := to.reachNow() >= Slow
	if !reached || w.assigned.fallback[pos] != 0 {
		w.c.bypassed(w.v, w.part)
	}
	return reached && w.c.send(to.id, w.v, m) == nil
}
