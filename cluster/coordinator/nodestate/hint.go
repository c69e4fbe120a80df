package nodestate

import (
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// HintObject keeps a hint of an object, or of each effect if the object is a list of entries.
func (n *Node) HintObject(target ring.NodeID, k replica.Key, object []byte, many bool) {
	for key, effect := range message.ObjectsIn(k, object, many) {
		n.Hint(target, key, len(effect), nil)
	}
}

// Hint keeps a hint for a replica that has not taken an object stored here. Then it calls done, unless that is nil.
func (n *Node) Hint(target ring.NodeID, k replica.Key, size int, done func(isKept bool)) {
	k.Name = append([]byte(nil), k.Name...)
	n.Options.Replica.Do(&hintTask{c: n, target: target, key: k, size: size, done: done})
}

// hintTask keeps a hint of an object that is stored already.
type hintTask struct {
	c      *Node
	target ring.NodeID
	key    replica.Key
	size   int
	added  bool
	done   func(isKept bool)
}

// Key implements replica.Task.
func (t *hintTask) Key() replica.Key { return t.key }

// Keep implements replica.Task.
func (t *hintTask) Keep() {}

// Apply implements replica.Task.
func (t *hintTask) Apply(s *replica.Scratch) ([]byte, error) {
	if s.Found {
		s.Beside, t.added = t.c.Options.Hints.Add(s.Beside, t.target, t.key, t.size)
	}
	return nil, nil
}

// Done implements replica.Task. If there is no hint, because it could not be stored or because the
// object is gone, comparing replicas has to find what the target misses.
func (t *hintTask) Done(err error) {
	if err != nil && t.added {
		t.c.Options.Hints.Undo(t.target)
	}
	if err != nil || !t.added {
		t.c.Options.Missed(t.c.View().Ring.PartitionOf(t.key.Token))
	}
	if t.done != nil {
		t.done(err == nil && t.added)
	}
}

// NoteAck passes the acknowledgement of an object to the outbox, if it comes from another data centre.
func (n *Node) NoteAck(from ring.NodeID, m *wire.Message) {
	v := n.View()
	if v == nil || !v.Ring.AreDistant(v.Self, from) {
		return
	}
	switch dc := v.Ring.Member(from).DC; m.Status {
	case wire.OK, wire.Differs, wire.Stale:
		n.Outbox.Arrived(dc, m.ID)
	default:
		n.Outbox.Refused(dc, m.ID)
	}
}
