package replicate

import (
	"bytes"
	"errors"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// A write that is under way when the lead goes moves with it, and the next holder runs its own writes on
// top. An increment replaces nothing, so a replica can hold it beside this write before it gets this write
// from here. That replica cannot tell the increment from one that the write has missed, and answers Stale.

// UnfinishedWrite is an object that an operation has stored, and that too few replicas have acknowledged yet.
type UnfinishedWrite struct {
	DB          uint8
	Key, Object []byte
}

// maxUnfinished bounds the bytes that are passed on with leads.
const maxUnfinished = 1 << 20

var (
	errUnfinished = errors.New("too many writes are under way to be passed on")
	errUnlogged   = errors.New("a write is under way that the log may have refused")
)

// HandOver returns the writes that move with the leads of some partitions, or an error if they are too many.
// asked is the stamp of the request for the leads.
func (c *Coordinator) HandOver(given map[ring.Partition]bool, asked hlc.Timestamp) (writes []UnfinishedWrite, err error) {
	size := 0
	_, all := c.node.Waiters.All()
	for _, w := range all {
		if r, ok := w.(*Replication); ok {
			if r.mayBeUnlogged() {
				return nil, errUnlogged
			}
			writes, size = r.handOver(given, asked, writes, size)
		}
	}
	if size > maxUnfinished {
		return nil, errUnfinished
	}
	return writes, nil
}

// mayBeUnlogged reports whether the replication waits, and began before the last refusal of the log.
func (r *Replication) mayBeUnlogged() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.id != 0 && r.to.View.LogFrom < r.c.node.View().LogFrom
}

// handOver adds the object to the writes that move with some leads, and to their size. asked is the stamp of
// the request. From then on a second run would take back what clients of the next holder have seen.
func (r *Replication) handOver(given map[ring.Partition]bool, asked hlc.Timestamp, writes []UnfinishedWrite, size int) ([]UnfinishedWrite, int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.id == 0 {
		return writes, size
	}
	// A write from before a doubling may have keys of both halves.
	if isGiven := given[r.to.Partition] || r.c.node.Owner.Predates(&r.to.Grant); !isGiven || !r.outlivesLead() {
		return writes, size
	}
	if size += len(r.to.Key.Name) + len(r.payload.Object); size > maxUnfinished {
		return writes, size
	}
	for key, object := range r.objects {
		writes = append(writes, UnfinishedWrite{key.DB, bytes.Clone(key.Name), bytes.Clone(object)})
	}
	if r.handedAt == 0 {
		r.handedAt, r.final = asked, r.final || r.payload.Depends
	}
	return writes, size
}

func (r *Replication) outlivesLead() bool {
	return !r.to.Strict && r.c.node.Owner.Check(&r.to.Grant) == owner.Lost
}

// objects iterates over the keys that are written, with their objects.
func (r *Replication) objects(yield func(replica.Key, []byte) bool) {
	message.ObjectsIn(r.to.Key, r.payload.Object, r.payload.IsList)(yield)
}

// isExcused reports whether the answer of a stale replica shows only what the write could not have seen. That is
// what later holders of the lead have made of it, and what other data centres write under leads of their own.
// The caller holds mu.
func (r *Replication) isExcused(answer []byte) bool {
	if r.handedAt == 0 && !r.to.IsApart() {
		return false
	}
	sent := make(map[message.KeyName][]byte)
	for key, object := range r.objects {
		sent[message.KeyName{DB: key.DB, Name: string(key.Name)}] = object
	}
	for key, heldBytes := range message.ObjectsIn(r.to.Key, answer, r.payload.IsList) {
		var held, own vclock.Object
		if held.Decode(heldBytes) != nil || own.Decode(sent[message.KeyName{DB: key.DB, Name: string(key.Name)}]) != nil {
			return false
		}
		isDistant := r.to.IsApart() && r.dropDistant(&held, &own)
		if isContinued := r.handedAt != 0 && continues(&held, &own, r.handedAt); !isDistant && !isContinued {
			return false
		}
	}
	return true
}

// continues reports whether all that a held object has beyond a sent one was written after it and after
// a time, one write on top of the other: increments, and a value if that has replaced the sent one.
func continues(held, sent *vclock.Object, after hlc.Timestamp) bool {
	if sent.Newest() == nil {
		return false
	}
	own := sent.Newest().Dot
	hasValue := held.Has(own)
	for _, s := range held.Siblings {
		if sent.Has(s.Dot) {
			continue
		}
		isValue := s.Kind != vclock.Counter
		isLater := s.Time > own.Time && (s.Time > after || s.Node == own.Node)
		if !isLater || isValue && hasValue {
			return false
		}
		hasValue = hasValue || isValue
	}
	return true
}
