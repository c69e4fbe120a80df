package coordinator

import (
	"encoding/binary"
	"iter"

	"kvstore/cluster/owner"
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
const syncHead = 18

// partitionList is an encoded list of partitions.
type partitionList []byte

func (l partitionList) with(p ring.Partition) partitionList {
	return binary.LittleEndian.AppendUint16(l, uint16(p))
}

// in iterates over the partitions of the list that a view has.
func (l partitionList) in(v *view) iter.Seq[ring.Partition] {
	return func(yield func(ring.Partition) bool) {
		for i := 0; i+2 <= len(l); i += 2 {
			if p := binary.LittleEndian.Uint16(l[i:]); int(p) < len(v.states) && !yield(ring.Partition(p)) {
				return
			}
		}
	}
}

// syncBody is a decoded body.
type syncBody struct {
	since, count    uint64
	bypassed, parts partitionList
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

// syncMessage is a Sync or a SyncReply in front of the gate. Its body is made when it leaves.
type syncMessage struct {
	kind  wire.Kind
	to    *peer
	id    uint64        // of the batch; 0 in a Sync that only tells of bypasses, and gets no answer
	parts partitionList // of the reads
}

// sendSync sends a message that has passed the gate. No bypass is counted between making the message
// and sending it. So what it says still holds on the connection that it takes.
func (c *Coordinator) sendSync(s *syncMessage) {
	b := &c.syncer.bypasses
	b.mu.Lock()
	defer b.mu.Unlock()
	v := c.view.Load()
	body := v.appendBypasses(b.msg.Body[:0], s.to.told, b.count)
	if s.kind == wire.Sync {
		body = append(body, s.parts...)
	} else {
		for p := range s.parts.in(v) {
			if !c.validates(v, p) {
				body = body.with(p)
			}
		}
	}
	b.msg = wire.Message{Kind: s.kind, ID: s.id, Body: body}
	if c.o.Syncs && c.send(s.to.id, v, &b.msg) == nil {
		s.to.told = b.count
	} else if s.kind == wire.Sync && s.id != 0 {
		c.timers.set(s.id, timerReach, 0)
	}
}

// validates reports whether this node's answer to a Sync validates reads of a partition.
func (c *Coordinator) validates(v *view, p ring.Partition) bool {
	isCurrent := v.local[p] > 0 || v.local[p] == 0 && c.own.Trust(p) == owner.Synced
	return isCurrent && c.own.IsWhole(p)
}

// appendBypasses makes a body up to the end of its bypassed partitions. The caller holds bypasses.mu.
func (v *view) appendBypasses(empty []byte, since, count uint64) partitionList {
	body := partitionList(append(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(empty, since), count), 0, 0))
	if since == count {
		return body
	}
	for p := range v.states {
		if v.states[p].bypassedAt > since {
			body = body.with(ring.Partition(p))
		}
	}
	binary.LittleEndian.PutUint16(body[16:], uint16((len(body)-syncHead)/2))
	return body
}

// receiveSync handles a Sync or a SyncReply.
func (c *Coordinator) receiveSync(from ring.NodeID, m *wire.Message) {
	v := c.view.Load()
	body, ok := decodeSync(m.Body)
	if !ok || v == nil {
		c.refuseSync(from, m, wire.NotReplica)
		return
	}
	if m.Epoch > v.epoch {
		c.o.NewerRing(from, m.Epoch)
	}
	i, member := v.ring.Index(from)
	if !member {
		c.refuseSync(from, m, wire.WrongEpoch)
		return
	}
	c.noteBypasses(v, v.peers[i], &body)
	if m.Kind == wire.SyncReply {
		if b, ok := c.pending.find(m.ID).(*syncBatch); ok {
			b.receive(m.ID, from, m)
		}
	} else if m.ID != 0 {
		c.Metrics.Served.Add(1)
		c.syncer.gate.pass(syncMessage{wire.SyncReply, v.peers[i], m.ID, body.parts})
	}
}

// refuseSync makes the reads of a message fall back: those of the sender of a Sync, and this node's
// own for a SyncReply.
func (c *Coordinator) refuseSync(from ring.NodeID, m *wire.Message, s wire.Status) {
	if m.Kind == wire.Sync {
		if m.ID != 0 {
			c.reject(from, m, s, "")
		}
	} else if b, ok := c.pending.find(m.ID).(*syncBatch); ok {
		b.lost(m.ID, from)
	}
}

// noteBypasses takes the bypasses of a peer. If one of its messages is missing, they may concern any
// partition.
func (c *Coordinator) noteBypasses(v *view, from *peer, body *syncBody) {
	disturb := func(p ring.Partition) {
		if v.local[p] == 0 && v.ring.Holds(p, from.id) {
			c.note(owner.Bypass, p)
		}
	}
	if from.heard.Load() != body.since {
		for p := range v.states {
			disturb(ring.Partition(p))
		}
	}
	for p := range body.bypassed.in(v) {
		disturb(p)
	}
	from.heard.Store(body.count)
}

// tellBypasses sends a Sync to the peers that have not heard of the latest bypass, and reports whether
// there were any. They can then compare the replicas before the next read comes.
func (c *Coordinator) tellBypasses() (told bool) {
	v, b := c.view.Load(), &c.syncer.bypasses
	if v == nil {
		return false
	}
	for _, to := range v.peers {
		if to.id == v.self || to.reachNow() != Up || !c.o.Syncs {
			continue
		}
		b.mu.Lock()
		news := to.told != b.count
		b.mu.Unlock()
		if news {
			c.syncer.gate.pass(syncMessage{kind: wire.Sync, to: to})
			told = true
		}
	}
	return told
}
