package coordinator

import "kvstore/cluster/rpc/wire"

// message returns the message that brings the object to other nodes. It asks for no acknowledgement
// unless the write waits. The caller holds mu, and calls putMessage.
func (r *replication) message() *wire.Message {
	m := r.c.getMessage()
	m.Kind, m.ID, m.Timeout = wire.Replicate, r.id, r.left
	m.Token, m.DB, m.Key, m.Object = r.key.Token, r.key.DB, r.key.Name, r.enc
	if r.many {
		m.Kind = wire.ReplicateMany
	} else if r.covering {
		m.Flags |= wire.Covering
	}
	switch {
	case r.id == 0:
		m.Flags |= wire.NoAck
	case r.originPos >= 0:
		m.Flags |= wire.Later // the client is answered elsewhere
	}
	return m
}

// sendAll sends the object to the other replicas that can be reached, and to the fallbacks of the rest.
// The caller holds mu.
func (r *replication) sendAll() {
	if r.originPos >= 0 && r.assigned.fallback[r.originPos] != 0 {
		r.originPos = -1 // it has just come back, and does not get the object
	}
	m := r.message()
	r.tally.bad, r.relays = 0, 0
	served := r.tally.ok // this node, and the nodes that have the object already
	if r.v.placements[r.part].ndcs > 1 {
		served |= r.relay(m)
	}
	for i := range r.v.lists[r.part] {
		if served>>uint(i)&1 != 0 {
			continue
		}
		if r.attachReplies(m, i); !r.send(m, i) {
			r.replace(i)
		}
	}
	r.c.putMessage(m)
}

// resend is send for a position that sendAll has not served. The caller holds mu.
func (r *replication) resend(pos int) bool {
	m := r.message()
	defer r.c.putMessage(m)
	return r.send(m, pos)
}

// send sends the object to the node that serves a position; false when it cannot be reached. The
// caller holds mu.
func (r *replication) send(m *wire.Message, pos int) bool {
	to := r.v.nodeAt(r.part, pos, &r.assigned)
	m.Flags &^= wire.Fallback
	if r.assigned.fallback[pos] != 0 {
		m.Flags |= wire.Fallback
		m.Target, m.Origin, m.Body = r.v.idAt(r.part, pos), 0, nil
	}
	reached := to.reachNow() >= Slow
	if !reached || r.assigned.fallback[pos] != 0 {
		r.c.bypassed(r.v, r.part)
	}
	return reached && r.c.send(to.id, r.v, m) == nil
}
