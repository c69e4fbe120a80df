package replicate

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

// WantsProofs reports whether the write should give Payload.Proofs; see replica.Scratch.ProofTo. A fallback has only some
// keys of a leaf, so its proofs would fail.
func (r *Replication) WantsProofs() bool {
	hasPeers := !r.to.IsAlone() && r.to.View.Stores(r.to.Partition)
	return hasPeers && !vary.Proof.IsSkipped()
}

// message returns the message that brings the object to other nodes. It asks for no acknowledgement
// unless the write waits. The caller holds mu, and calls PutMessage.
func (r *Replication) message() *wire.Message {
	m := r.c.node.GetMessage()
	m.Kind, m.ID, m.Timeout, m.Lineage = wire.Replicate, r.id, r.waits.Left(r.sent), r.payload.Links
	m.Token, m.DB, m.Key, m.Object = r.to.Key.Token, r.to.Key.DB, r.to.Key.Name, r.payload.Object
	// A longer message is overtaken by later writes, and may have no room left.
	if len(m.Object) <= wire.MaxInOrder && replica.HasProofs(r.payload.Proofs) {
		m.Proofs = r.payload.Proofs
	}
	if r.payload.IsList {
		m.Kind = wire.ReplicateMany
	} else if r.payload.Covering {
		m.Flags |= wire.Covering
	}
	if r.payload.IsDurable {
		m.Flags |= wire.Flush
	}
	switch {
	case r.id == 0:
		m.Flags |= wire.NoAck
	case r.payload.Urgency == flush.Lazy, r.to.OriginPos >= 0 && !r.isUnflushed():
		m.Flags |= wire.Later // no client waits for the acknowledgements
	}
	return m
}

// sendAll sends the object to the other replicas that can be reached, and to the fallbacks of the rest.
// The caller holds mu.
func (r *Replication) sendAll() {
	if r.to.OriginPos >= 0 && r.assigned.Fallback[r.to.OriginPos] != 0 {
		r.to.OriginPos = -1 // it has just come back, and does not get the object
	}
	m := r.message()
	r.tally.Bad, r.relays = 0, 0
	served := r.tally.OK // this node, and the nodes that have the object already
	if place := &r.to.View.Placements[r.to.Partition]; place.Local != place.All() {
		served |= r.sendDistant(m)
	}
	for i := range r.to.View.Lists[r.to.Partition] {
		if served>>uint(i)&1 != 0 {
			continue
		}
		if r.attachReplies(m, i); !r.send(m, i) {
			r.replace(i)
		} else if m.Origin == wire.Several && !nodestate.MayBeOvertaken(m) {
			r.noteAhead(i)
		}
	}
	r.c.node.PutMessage(m)
}

// resend is send for a position that sendAll has not served. The caller holds mu.
func (r *Replication) resend(pos int) bool {
	m := r.message()
	defer r.c.node.PutMessage(m)
	return r.send(m, pos)
}

// send sends the object to the node that serves a position; false when it cannot be reached. The
// caller holds mu.
func (r *Replication) send(m *wire.Message, pos int) bool {
	to := r.to.View.NodeAt(r.to.Partition, pos, &r.assigned)
	m.Flags &^= wire.Fallback
	if r.assigned.Fallback[pos] != 0 {
		m.Flags |= wire.Fallback
		m.Target, m.Origin, m.Body = r.to.View.IDAt(r.to.Partition, pos), 0, nil
	}
	if m.Flags &^= wire.InOrder; r.payload.IsShared && wire.Bound(m) <= wire.MaxInOrder {
		m.Flags |= wire.InOrder
	}
	r.markReplies(m, pos)
	reached := to.Reach() >= quorum.Slow || to.ID == r.to.View.Self
	if !reached || r.assigned.Fallback[pos] != 0 {
		r.c.node.NoteBypass(r.to.View, r.to.Partition)
	}
	return reached && r.c.node.Send(to.ID, r.to.View, m) == nil
}

// ReplyList has the replies to the writes of a batch that one node has forwarded. If the copy of that node
// completes the quorum, the list travels with the object, as the reply to a single write does.
type ReplyList struct {
	Node ring.NodeID
	Pos  int // see Target.OriginPos
	Body []byte

	sent      bool // with the object
	IsAhead   bool // no later message overtakes that one
	Delivered bool // the node has acknowledged that message, and answered its clients
}

// AddRider adds a rider to the lists for Start, if the copy of its node completes the quorum.
func (r *Replication) AddRider(lists []ReplyList, rider inflight.Rider) []ReplyList {
	lists, l := r.listOf(lists, rider.Node)
	if l != nil {
		l.Body = rider.Append(l.Body)
	}
	return lists
}

// AddReply is AddRider for the reply to a request that a node has forwarded.
func (r *Replication) AddReply(lists []ReplyList, node ring.NodeID, request uint64, reply []byte) []ReplyList {
	lists, l := r.listOf(lists, node)
	if l != nil {
		if size := len(reply) + 2*binary.MaxVarintLen64; size > cap(l.Body)-len(l.Body) {
			shorter := l.Body
			l.Body = recycle.Grow(shorter, size+len(shorter)) // append would copy a long list many times
			recycle.Release(shorter)
		}
		l.Body = message.AppendString(binary.AppendUvarint(l.Body, request), reply)
	}
	return lists
}

// AddReplyAt is AddReply for a reply in Payload.Links.
func (r *Replication) AddReplyAt(lists []ReplyList, node ring.NodeID, request uint64, reply message.Span) []ReplyList {
	lists, l := r.listOf(lists, node)
	if l != nil {
		l.Body = message.AppendReplyAt(l.Body, request, reply)
	}
	return lists
}

// listOf finds or adds the list of a node. It adds none if the copy of that node does not complete the quorum.
func (r *Replication) listOf(lists []ReplyList, node ring.NodeID) ([]ReplyList, *ReplyList) {
	if l := ListOf(lists, node); l != nil {
		return lists, l
	}
	pos := r.to.View.ReplicaPosition(r.to.Partition, node)
	if node == 0 || !r.SufficesWith(pos) {
		return lists, nil
	}
	lists = append(lists, ReplyList{Node: node, Pos: pos})
	return lists, &lists[len(lists)-1]
}

// ListOf returns the list of a node, or nil. Once a node has a list, each further reply for it is added.
func ListOf(lists []ReplyList, node ring.NodeID) *ReplyList {
	if i := slices.IndexFunc(lists, func(l ReplyList) bool { return l.Node == node }); i >= 0 {
		return &lists[i]
	}
	return nil
}

// attachReplies adds to a message the replies that the node at a position may give. The caller holds mu.
func (r *Replication) attachReplies(m *wire.Message, pos int) {
	if m.Origin, m.Body = 0, nil; pos == r.to.OriginPos {
		m.Origin, m.Body = r.to.OriginID, r.payload.Reply
	}
	for i := range r.payload.Replies {
		if l := &r.payload.Replies[i]; l.Pos == pos && r.assigned.Fallback[pos] == 0 {
			m.Origin, m.Body, l.sent = wire.Several, l.Body, true
		}
	}
}

// noteAhead follows a message with the replies for a position. The caller holds mu.
func (r *Replication) noteAhead(pos int) {
	for i := range r.payload.Replies {
		if l := &r.payload.Replies[i]; l.Pos == pos {
			l.IsAhead = true
		}
	}
}

// noteDelivered notes that a node has acknowledged the object without a reservation. The caller holds mu.
func (r *Replication) noteDelivered(node ring.NodeID) {
	for i := range r.payload.Replies {
		if l := &r.payload.Replies[i]; l.Node == node {
			l.Delivered = l.sent
		}
	}
}
