package reads

import (
	"encoding/binary"
	"iter"

	"kvstore/cluster/flush"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
)

// A value that a Sync validates must be on the disks of both nodes. So a node with fsync=always lists the classes of
// its keys among the partitions of the message. The answer leaves at once, and repeats the classes that have unflushed
// writes. Only their reads wait for a second answer, wire.Flushed, which follows the flush.

// class is a class of keys of the engine, with a bit that no partition has.
type class = ring.Partition

const isClass = storage.Classes

func classOf(t ring.Token) class { return class(uint64(t)%storage.Classes | isClass) }

// classes iterates over the classes in the list.
func (l partitionList) classes() iter.Seq[class] {
	return func(yield func(class) bool) {
		for i := 0; i+2 <= len(l); i += 2 {
			if c := binary.LittleEndian.Uint16(l[i:]); c&isClass != 0 && !yield(class(c)) {
				return
			}
		}
	}
}

// withUnflushed adds to an answer the classes of its question that have unflushed writes.
func (c *Coordinator) withUnflushed(body partitionList, s *syncMessage) partitionList {
	if flusher := c.node.Options.Flusher; flusher.IsAlways() && s.kind == wire.SyncReply {
		for class := range s.partitions.classes() {
			if !flusher.Has(flusher.Of(uint64(class))) {
				body = body.with(class)
			}
		}
	}
	return body
}

// sendFlushed sends the second answer, which waits for all objects that the first one has followed.
func (c *Coordinator) sendFlushed(v *quorum.View, s *syncMessage) {
	m := &c.syncer.msg
	*m = wire.Message{Kind: wire.SyncReply, ID: s.id, Status: wire.Flushed, Body: m.Body[:0], Needs: flush.All}
	_ = c.node.Send(s.to.ID, v, m) // without it, the reads fall back
}

// noteUnflushed lets the reads of some classes wait for the second answer of a peer. The caller holds mu.
func (b *syncBatch) noteUnflushed(peer uint64, answer partitionList) {
	for class := range answer.classes() {
		b.flushing |= peer
		for i := range b.reads {
			if r := &b.reads[i]; r.awaits&peer != 0 && classOf(r.key.Token) == class {
				r.unflushed |= peer
			}
		}
	}
}

// coversLateWrites reports whether the answers cover the value that a read has found after them. A write that has
// arrived since the question may be unflushed at the peer, unless a second answer follows. The caller holds mu.
func (b *syncBatch) coversLateWrites(r *syncRead) bool {
	if r.ran || r.req.Needs == r.written {
		return true
	}
	r.unflushed |= r.awaits & b.flushing
	return r.unflushed != 0
}

// flushed takes the second answer of a peer. The caller holds mu.
func (b *syncBatch) flushed(peer uint64) {
	if b.flushing&peer == 0 {
		return
	}
	b.flushing &^= peer
	for i := range b.reads {
		if r := &b.reads[i]; r.unflushed&peer != 0 {
			r.unflushed &^= peer
			r.completeIfDue()
		}
	}
}
