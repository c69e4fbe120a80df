package coordinator

import (
	"encoding/binary"
	"slices"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// replyList has the replies to the writes of a batch that one node has forwarded. If the copy of that node
// completes the quorum, the list travels with the object, as the reply to a single write does.
type replyList struct {
	Node ring.NodeID
	Pos  int // see destination.OriginPos
	Body []byte

	sent      bool // with the object
	Delivered bool // the node has acknowledged that message, and answered its clients
}

// listReplies makes the lists. It returns false if a sender may have given up one of the writes.
func (g *writeBatch) listReplies() bool {
	g.replies = g.replies[:0]
	now := time.Now()
	for _, j := range g.jobs {
		if g.c.node.HasLeft(j.Sending, now) {
			return false
		}
		if j.HasLocalClient() {
			continue
		}
		i := slices.IndexFunc(g.replies, func(l replyList) bool { return l.Node == j.To.Origin })
		if i < 0 {
			if g.c.node.IsAbandoned(j.Sending) { // it is the oldest of its node
				return false
			}
			i, g.replies = len(g.replies), extend(g.replies)
			g.replies[i] = replyList{Node: j.To.Origin, Pos: j.To.OriginPos, Body: g.replies[i].Body[:0]}
		}
		l := &g.replies[i]
		l.Pos, l.Body = min(l.Pos, j.To.OriginPos), appendString(binary.AppendUvarint(l.Body, j.To.OriginID), j.Reply())
	}
	return true
}

// sendReplies sends the lists that are not known to have arrived. A node ignores replies that it has had.
func (g *writeBatch) sendReplies() {
	for _, l := range g.replies {
		if !l.Delivered {
			m := g.c.node.GetMessage()
			m.Kind, m.ID, m.Body = wire.WriteReply, wire.Several, l.Body
			_ = g.c.node.Send(l.Node, g.local.v, m) // the other node notices a lost connection
			g.c.node.PutMessage(m)
		}
	}
}

// attachReplies adds to a message the replies that the node at a position may give. The caller holds mu.
func (r *replication) attachReplies(m *wire.Message, pos int) {
	if m.Origin, m.Body = 0, nil; pos == r.to.OriginPos {
		m.Origin, m.Body = r.to.OriginID, r.payload.Reply
	}
	for i := range r.payload.Replies {
		if l := &r.payload.Replies[i]; l.Pos == pos && r.assigned.Fallback[pos] == 0 {
			m.Origin, m.Body, l.sent = wire.Several, l.Body, true
		}
	}
}

// noteDelivered notes that a node has acknowledged the object without a reservation. The caller holds mu.
func (r *replication) noteDelivered(node ring.NodeID) {
	for i := range r.payload.Replies {
		if l := &r.payload.Replies[i]; l.Node == node {
			l.Delivered = l.sent
		}
	}
}

// CompleteForwarded answers the clients of writes that this node has forwarded. id may be wire.Several.
func (c *writeCoordinator) CompleteForwarded(id uint64, body []byte, epoch ring.Epoch) {
	complete := func(id uint64, reply []byte) {
		if f, ok := c.node.Waiters.Find(id).(*forwardOp); ok && f.take(id) {
			f.peer.NoteRing(epoch)
			f.complete(reply, nil)
		}
	}
	if id != wire.Several {
		complete(id, body)
		return
	}
	for list := codec.NewReader(body); list.More(); {
		if id, reply := list.Uvarint(), list.Bytes(); !list.Failed() {
			complete(id, reply)
		}
	}
}
