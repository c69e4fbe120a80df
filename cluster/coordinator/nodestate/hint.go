package nodestate

import (
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// HintObject keeps a hint of an object, or of each effect if the object is a list of entries.
func (n *Node) HintObject(target ring.NodeID, k replica.Key, object []byte, many bool) {
	for key, effect := range message.ObjectsIn(k, object, many) {
		n.hintLater(target, key, len(effect))
	}
}

// hintLater keeps a hint for a replica that has not taken an object stored here.
func (n *Node) hintLater(target ring.NodeID, k replica.Key, size int) {
	k.Name = append([]byte(nil), k.Name...)
	n.Options.Replica.Do(&hintTask{c: n, target: target, key: k, size: size})
}

// hintTask keeps a hint of an object that is stored already.
type hintTask struct {
	c      *Node
	target ring.NodeID
	key    replica.Key
	size   int
	added  bool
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
}
