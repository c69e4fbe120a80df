package coordinator

import (
	"encoding/binary"
	"slices"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// replyList has the replies to the writes of a gathering that one node has forwarded. If the copy of that node
// completes the quorum, the list travels with the object, as the reply to a single write does.
type replyList struct {
	node ring.NodeID
	pos  int // see destination.originPos
	body []byte

	sent      bool // with the object
	delivered bool // the node has acknowledged that message, and answered its clients
}

// listReplies makes the lists. It returns false if a sender may have given up one of the writes.
func (g *gathering) listReplies() bool {
	g.replies = g.replies[:0]
	now := time.Now()
	for _, w := range g.writes {
		if g.c.hasLeft(w.sending, now) {
			return false
		}
		if w.req != nil {
			continue
		}
		i := slices.IndexFunc(g.replies, func(l replyList) bool { return l.node == w.origin })
		if i < 0 {
			if g.c.isAbandoned(w.sending) { // it is the oldest of its node
				return false
			}
			i, g.replies = len(g.replies), extend(g.replies)
			g.replies[i] = replyList{node: w.origin, pos: w.originPos, body: g.replies[i].body[:0]}
		}
		l := &g.replies[i]
		l.pos, l.body = min(l.pos, w.originPos), appendString(binary.AppendUvarint(l.body, w.originID), w.call.Out)
	}
	return true
}

// sendReplies sends the lists that are not known to have arrived. A node ignores replies that it has had.
func (g *gathering) sendReplies() {
	for _, l := range g.replies {
		if !l.delivered {
			m := g.c.getMessage()
			m.Kind, m.ID, m.Body = wire.WriteReply, wire.Several, l.body
			_ = g.c.send(l.node, g.local.v, m) // the other node notices a lost connection
			g.c.putMessage(m)
		}
	}
}

// attachReplies adds to a message the replies that the node at a position may give. The caller holds mu.
func (r *replication) attachReplies(m *wire.Message, pos int) {
	if m.Origin, m.Body = 0, nil; pos == r.originPos {
		m.Origin, m.Body = r.originID, r.reply
	}
	for i := range r.replies {
		if l := &r.replies[i]; l.pos == pos && r.assigned.fallback[pos] == 0 {
			m.Origin, m.Body, l.sent = wire.Several, l.body, true
		}
	}
}

// noteDelivered notes that a node has acknowledged the object without a reservation. The caller holds mu.
func (r *replication) noteDelivered(node ring.NodeID) {
	for i := range r.replies {
		if l := &r.replies[i]; l.node == node {
			l.delivered = l.sent
		}
	}
}

// completeForwarded answers the clients of writes that this node has forwarded. id may be wire.Several.
func (c *Coordinator) completeForwarded(id uint64, body []byte, epoch ring.Epoch) {
	complete := func(id uint64, reply []byte) {
		if f, ok := c.pending.find(id).(*forwardOp); ok && f.take(id) {
			f.peer.noteRing(epoch)
			f.complete(reply, nil)
		}
	}
	if id != wire.Several {
		complete(id, body)
		return
	}
	for list := (fields{rest: body}); list.more(); {
		if id, reply := list.number(), list.string(); !list.bad {
			complete(id, reply)
		}
	}
}
