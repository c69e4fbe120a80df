package coordinator

import (
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

// Receive handles a message of another node. m is valid only during the call.
func (c *Coordinator) Receive(from ring.NodeID, m *wire.Message) {
	if err := c.o.Clock.Observe(hlc.Timestamp(m.Now)); err != nil {
		c.clockAhead(from, m, err)
		return
	}
	switch m.Kind {
	case wire.Sync, wire.SyncReply:
		c.receiveSync(from, m)
		return
	case wire.ReplicateAck, wire.WriteReply, wire.ReadReply:
		switch m.Status {
		case wire.Refused:
			c.o.OnClockSkew(from, false) // requests are refused only for clock skew
		case wire.Superseded:
			c.superseded(m)
		case wire.WrongEpoch:
			c.turnedAwayBy(from, m)
		}
		if m.Kind == wire.WriteReply && m.ID == wire.Several {
			c.completeForwarded(m.ID, m.Body, m.Epoch)
		} else if w := c.pending.find(m.ID); w != nil {
			w.receive(m.ID, from, m)
		}
		return
	}
	if m.Flags&wire.Relay != 0 && m.Target != 0 && m.Kind.Replicates() {
		from = m.Target // the soft primary, which gets the acknowledgement; the message came from a relay
	}
	v := c.view.Load()
	if v == nil {
		c.reject(from, m, wire.NotReplica, "")
		return
	}
	if m.Epoch != v.epoch && c.wrongEpoch(v, from, m) {
		c.reject(from, m, wire.WrongEpoch, "")
		return
	}
	c.Metrics.Served.Add(1)
	switch m.Kind {
	case wire.Write:
		c.acceptWrite(v, from, m)
	case wire.Branch:
		c.acceptBranch(v, from, m)
	case wire.Replicate, wire.ReplicateMany:
		c.acceptReplicate(v, from, m)
	case wire.Read:
		c.acceptRead(v, from, m)
	case wire.Collect:
		c.acceptCollect(v, from, m)
	}
}

// turnedAwayBy notes why a node has answered WrongEpoch: it may have a newer ring, or be about to stop.
func (c *Coordinator) turnedAwayBy(from ring.NodeID, m *wire.Message) {
	if v := c.view.Load(); v != nil && m.Epoch > v.epoch {
		c.o.NewerRing(from, m.Epoch)
	}
	if m.Flags&wire.Refuses != 0 {
		c.peerOf(from).leaving.Store(true)
	}
}

// wrongEpoch reports whether a request must be refused because its sender has an older ring, and
// its partition has changed since. A request made by a newer ring is served if this node stores the
// partition by its own ring; see cluster/DESIGN.md.
func (c *Coordinator) wrongEpoch(v *view, from ring.NodeID, m *wire.Message) bool {
	if m.Epoch > v.epoch {
		c.o.NewerRing(from, m.Epoch)
		return false
	}
	p := v.ring.PartitionOf(m.Token)
	isOutdated := c.keeps(term.List) && m.Kind.HasKey() && v.since[p] > m.Epoch
	return isOutdated && (!m.Kind.Replicates() || !v.takesAnyEpoch(p, m.Flags))
}

// takesAnyEpoch reports whether an object is merged by whichever ring it was sent: no node counts on the answer.
func (v *view) takesAnyEpoch(p ring.Partition, flags wire.Flags) bool {
	return flags&wire.NoAck != 0 && v.stores(p)
}

// misplacedStatus returns the status that refuses a request for a partition that this node does not
// store. If the two rings differ, the request may be right by the other one, and its sender has to
// try again.
func (c *Coordinator) misplacedStatus(v *view, m *wire.Message) wire.Status {
	if m.Epoch != v.epoch {
		return wire.WrongEpoch
	}
	return wire.NotReplica
}

// clockAhead refuses a message from a node whose clock is too far ahead. Accepting its timestamp
// would move this node's clock ahead for good.
func (c *Coordinator) clockAhead(from ring.NodeID, m *wire.Message, err error) {
	c.o.OnClockSkew(from, true)
	if c.Metrics.ClocksAhead.Add(1)%1024 == 1 {
		c.o.Logger.Warn().Stringer("node", from).Err(err).Msg("a node's clock is too far ahead, its messages are refused")
	}
	switch m.Kind {
	case wire.Sync, wire.SyncReply:
		c.refuseSync(from, m, wire.Refused)
	case wire.Write, wire.Replicate, wire.Read, wire.Collect, wire.ReplicateMany, wire.Branch:
		c.reject(from, m, wire.Refused, err.Error())
	default:
		if w := c.pending.find(m.ID); w != nil {
			w.lost(m.ID, from)
		}
	}
}

// reject answers a request with a status and a text.
func (c *Coordinator) reject(from ring.NodeID, m *wire.Message, s wire.Status, text string) {
	if carriesObjects(m) {
		c.bypassedToken(m.Token)
	}
	kind := wire.WriteReply
	switch m.Kind {
	case wire.Replicate, wire.ReplicateMany:
		if m.Flags&wire.NoAck != 0 {
			return
		}
		kind = wire.ReplicateAck
	case wire.Read, wire.Collect:
		kind = wire.ReadReply
	case wire.Sync:
		kind = wire.SyncReply
	}
	reply := wire.Message{Kind: kind, ID: m.ID, Status: s, Body: []byte(text), Now: int64(c.o.Clock.Last())}
	if v := c.view.Load(); v != nil {
		reply.Epoch = v.epoch
	}
	_ = c.o.Transport.Send(from, &reply)
}
