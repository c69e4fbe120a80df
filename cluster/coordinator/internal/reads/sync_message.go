package reads

import (
	"encoding/binary"
	"iter"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// The body of Sync and SyncReply, little endian:
//
//	since u64 ‖ count u64 ‖ n u16 ‖ n bypassed partitions u16 ‖ more partitions u16
//
// count is the sender's bypass count, and since is the count in its previous message to the receiver.
// The bypassed partitions are those with a bypass between the two. The others are, in a Sync, the
// partitions of the reads. In a SyncReply they are those of them that the sender does not validate.
// Classes of keys may stand among those; see sync_flush.go.
const syncHead = 18

// partitionList is an encoded list of partitions.
type partitionList []byte

func (l partitionList) with(p ring.Partition) partitionList {
	return binary.LittleEndian.AppendUint16(l, uint16(p))
}

// in iterates over the partitions of the list that a view has.
func (l partitionList) in(v *quorum.View) iter.Seq[ring.Partition] {
	return func(yield func(ring.Partition) bool) {
		for i := 0; i+2 <= len(l); i += 2 {
			if p := binary.LittleEndian.Uint16(l[i:]); int(p) < v.Ring.Q && !yield(ring.Partition(p)) {
				return
			}
		}
	}
}

// syncBody is a decoded body.
type syncBody struct {
	since, count         uint64
	bypassed, partitions partitionList
}

func decodeSync(b []byte) (body syncBody, ok bool) {
	if len(b) < syncHead || len(b)%2 != 0 {
		return body, false
	}
	end := syncHead + 2*int(binary.LittleEndian.Uint16(b[16:]))
	if end > len(b) {
		return body, false
	}
	return syncBody{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:]), b[syncHead:end], b[end:]}, true
}

// syncMessage is a Sync or a SyncReply in front of the barrier. Its body is made when it leaves.
type syncMessage struct {
	kind       wire.Kind
	to         *quorum.Peer
	id         uint64        // of the batch; 0 in a Sync that only tells of bypasses, and gets no answer
	partitions partitionList // of the reads
}

// sendSync sends a message that has passed the barrier. No bypass is counted between making the message
// and sending it. So what it says still holds on the connection that it takes.
func (c *Coordinator) sendSync(s *syncMessage) {
	c.node.ReportBypasses(s.to.ID, func(v *quorum.View, since, count uint64, bypassed []ring.Partition) (sent bool) {
		m := &c.syncer.msg
		body := c.withPartitions(appendBypasses(m.Body[:0], since, count, bypassed), v, s)
		whole := c.withUnflushed(body, s)
		*m = wire.Message{Kind: s.kind, ID: s.id, Body: whole}
		if sent = c.node.Options.Syncs && c.node.Send(s.to.ID, v, m) == nil; sent && len(whole) > len(body) {
			c.sendFlushed(v, s)
		}
		if !sent && s.kind == wire.Sync && s.id != 0 {
			c.node.Timers.Set(s.id, inflight.WakeReach, 0)
		}
		return sent
	})
}

// withPartitions completes the body of a message.
func (c *Coordinator) withPartitions(body partitionList, v *quorum.View, s *syncMessage) partitionList {
	if s.kind == wire.Sync {
		return append(body, s.partitions...)
	}
	for p := range s.partitions.in(v) {
		if !c.validates(v, p) || !c.logSyncs(v, p, s.to.ID) {
			body = body.with(p)
		}
	}
	return body
}

// validates reports whether this node's answer to a Sync validates reads of a partition.
func (c *Coordinator) validates(v *quorum.View, p ring.Partition) bool {
	isCurrent := v.Local[p] > 0 || v.Local[p] == 0 && c.node.Owner.Trust(p) == owner.Synced
	return isCurrent && c.node.Owner.IsWhole(p)
}

// appendBypasses makes a body up to the end of its bypassed partitions.
func appendBypasses(empty []byte, since, count uint64, bypassed []ring.Partition) partitionList {
	counts := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(empty, since), count)
	body := partitionList(binary.LittleEndian.AppendUint16(counts, uint16(len(bypassed))))
	for _, p := range bypassed {
		body = body.with(p)
	}
	return body
}

// ReceiveSync handles a Sync or a SyncReply.
func (c *Coordinator) ReceiveSync(from ring.NodeID, m *wire.Message) {
	if m.Status == wire.Flushed {
		c.passToBatch(from, m)
		return
	}
	v := c.node.View()
	body, ok := decodeSync(m.Body)
	if !ok || v == nil {
		c.RefuseSync(from, m, wire.NotReplica)
		return
	}
	if m.Epoch > v.Epoch {
		c.node.Options.NewerRing(from, m.Epoch)
	}
	i, member := v.Ring.Index(from)
	if !member {
		c.RefuseSync(from, m, wire.WrongEpoch)
		return
	}
	c.noteBypasses(v, v.Peers[i], &body)
	if m.Kind == wire.SyncReply {
		c.passToBatch(from, m)
	} else if m.ID != 0 {
		c.node.Metrics.Served.Add(1)
		c.syncer.barrier.pass(syncMessage{wire.SyncReply, v.Peers[i], m.ID, body.partitions})
	}
}

func (c *Coordinator) passToBatch(from ring.NodeID, m *wire.Message) {
	if b, ok := c.node.Waiters.Find(m.ID).(*syncBatch); ok {
		b.Receive(m.ID, from, m)
	}
}

// RefuseSync makes the reads of a message fall back: those of the sender of a Sync, and this node's
// own for a SyncReply.
func (c *Coordinator) RefuseSync(from ring.NodeID, m *wire.Message, s wire.Status) {
	if m.Kind == wire.Sync {
		if m.ID != 0 {
			c.node.Reject(from, m, s, "")
		}
	} else if b, ok := c.node.Waiters.Find(m.ID).(*syncBatch); ok {
		b.Lost(m.ID, from)
	}
}

// noteBypasses takes the bypasses of a peer. If one of its messages is missing, they may concern any
// partition.
func (c *Coordinator) noteBypasses(v *quorum.View, from *quorum.Peer, body *syncBody) {
	disturb := func(p ring.Partition) {
		if v.Local[p] == 0 && v.Ring.Holds(p, from.ID) {
			c.node.Note(owner.Bypass, p)
		}
	}
	if from.BypassCount() != body.since {
		for p := range ring.Partition(v.Ring.Q) {
			disturb(p)
		}
	}
	for p := range body.bypassed.in(v) {
		disturb(p)
	}
	from.SetBypassCount(body.count)
}

// TellBypasses sends a Sync to the co-replicas that have not heard of the latest bypass, and reports whether
// there were any. They can then compare the replicas before the next read comes.
func (c *Coordinator) TellBypasses() (told bool) {
	v := c.node.View()
	if v == nil {
		return false
	}
	for _, to := range v.CoReplicas {
		if to.Reach() != quorum.Up || !c.node.Options.Syncs {
			continue
		}
		if c.node.OwesBypasses(to.ID) {
			c.syncer.barrier.pass(syncMessage{kind: wire.Sync, to: to})
			told = true
		}
	}
	return told
}
