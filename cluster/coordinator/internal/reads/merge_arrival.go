package reads

import (
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// arrival is an object of another node, from its message to the end of its merge.
type arrival struct {
	// holder is a node that is known to have stored the object; 0 for none.
	holder  ring.NodeID
	waits   bool // the copy of waitsAt counts the object as arriving
	waitsAt ring.Partition
}

// holderOf returns a node that has stored the object of a message: its writer, or the first replica if
// a repair says so.
func holderOf(v *quorum.View, from ring.NodeID, m *wire.Message) ring.NodeID {
	switch {
	case m.Flags&wire.Repair == 0:
		return from
	case m.Flags&wire.Known != 0 && m.Epoch == v.Epoch:
		return v.Firsts[v.Ring.PartitionOf(m.Token)]
	}
	return 0
}

// inOrder reports whether storing the object is no bypass: the first replica is another node, and has it.
func (a *arrival) inOrder(v *quorum.View, p ring.Partition) bool {
	return a.holder != v.Self && a.holder == v.Firsts[p]
}

// wait notes that later messages may overtake the object.
func (a *arrival) wait(c *Coordinator, p ring.Partition) {
	if !a.waits {
		a.waits, a.waitsAt = true, p
		c.node.Owner.AddArriving(p, 1)
	}
}

// end notes the outcome of the merge. A refused object is a bypass, because its writer may reach its
// quorum without hearing of the refusal.
func (a *arrival) end(c *Coordinator, t ring.Token, err error) {
	if err != nil {
		c.node.NoteBypassOf(t)
	}
	if a.waits {
		c.node.Owner.AddArriving(a.waitsAt, -1)
	}
	*a = arrival{}
}

// overtook is called before a part of a large collection is stored ahead of an earlier one, which
// another event loop of its writer has not sent yet. The copy is then in a state that no client may see,
// so the reads under way fall back. The barrier keeps the answer to a later Sync behind the missing part.
func (t *mergeTask) overtook() { t.c.node.Note(owner.Bypass, t.v.Ring.PartitionOf(t.key.Token)) }
