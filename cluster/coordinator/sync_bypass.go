package coordinator

import (
	"slices"
	"sync"

	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// bypasses counts the events after which a copy at this node may differ from that of the partition's
// first replica, in a way that the order of messages does not show. Every store is such an event,
// unless its task sets replica.Scratch.InOrder.
type bypasses struct {
	mu sync.Mutex
	// count begins at the time of the start, so that no peer takes it for that of an earlier process.
	count uint64       // guarded by mu
	msg   wire.Message // guarded by mu: the message being sent, whose Body is reused
}

// bypassed counts a bypass of a partition.
func (c *Coordinator) bypassed(v *view, p ring.Partition) {
	b := &c.syncer.bypasses
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count++
	v.states[p].bypassedAt = b.count
	c.note(owner.Bypass, p)
}

// bypassedToken counts a bypass of a token's partition. The first ring counts for all that came before
// it.
func (c *Coordinator) bypassedToken(t ring.Token) {
	if v := c.view.Load(); v != nil && t < ring.TokenEnd {
		c.bypassed(v, v.ring.PartitionOf(t))
	}
}

// bypassShared counts a bypass of the partitions that this node shares with another one.
func (c *Coordinator) bypassShared(id ring.NodeID) {
	if v := c.view.Load(); v != nil {
		for i := range v.states {
			if p := ring.Partition(i); v.local[p] >= 0 && v.ring.Holds(p, id) {
				c.bypassed(v, p)
			}
		}
	}
}

// bypassChanged counts a bypass of the partitions that differ from the view before, which may be nil.
// An object that was in order by one of the views need not be so by the other.
func (c *Coordinator) bypassChanged(before, v *view) {
	for i := range v.states {
		p := ring.Partition(i)
		if before == nil || before.ring.Q != v.ring.Q || !v.ordersLike(before, p) {
			c.bypassed(v, p)
		}
	}
}

// ordersLike reports whether the objects of a partition take the same ways as by an older view.
func (v *view) ordersLike(before *view, p ring.Partition) bool {
	return !v.changed(p, before) && before.placements[p].ordered == v.placements[p].ordered && slices.Equal(before.ring.Replicas(p), v.ring.Replicas(p))
}

// storeBypass is called before the replica stores an object that is not in order, and its result
// afterwards. Counting only before would let a comparison miss the object. Counting only afterwards
// would let a read return it.
func (c *Coordinator) storeBypass(t ring.Token) (stored func()) {
	v := c.view.Load()
	if v == nil {
		return func() {}
	}
	p := v.ring.PartitionOf(t)
	c.own.AddArriving(p, 1)
	return v.states[p].stored
}

// prepareBypasses makes the functions that storeBypass returns, so that it allocates nothing.
func (c *Coordinator) prepareBypasses(v *view) {
	for p := range v.states {
		if s := &v.states[p]; s.stored == nil {
			s.stored = func() {
				c.bypassed(v, ring.Partition(p))
				c.own.AddArriving(ring.Partition(p), -1)
			}
		}
	}
}

// carriesObjects reports whether the receiver of a message is to store something. That is assumed of
// every kind with a key, except those that are known to store nothing.
func carriesObjects(m *wire.Message) bool {
	storesNothing := m.Kind == wire.Read || m.Kind == wire.Write || m.Kind == wire.Collect
	return !storesNothing && m.Kind.HasKey()
}

// arrival is an object of another node, from its message to the end of its merge.
type arrival struct {
	// holder is a node that is known to have stored the object; 0 for none.
	holder  ring.NodeID
	waits   bool // the copy of waitsAt counts the object as arriving
	waitsAt ring.Partition
}

// holderOf returns a node that has stored the object of a message: its writer, or the first replica if
// a repair says so.
func holderOf(v *view, from ring.NodeID, m *wire.Message) ring.NodeID {
	switch {
	case m.Flags&wire.Repair == 0:
		return from
	case m.Flags&wire.Known != 0 && m.Epoch == v.epoch:
		return v.firsts[v.ring.PartitionOf(m.Token)]
	}
	return 0
}

// inOrder reports whether storing the object is no bypass: the first replica is another node, and has it.
func (a *arrival) inOrder(v *view, p ring.Partition) bool {
	return a.holder != v.self && a.holder == v.firsts[p]
}

// overtook is called before a part of a large collection is stored ahead of an earlier one, which
// another event loop of its writer has not sent yet. The copy is then in a state that no client may see,
// so the reads under way fall back. The gate keeps the answer to a later Sync behind the missing part.
func (t *mergeTask) overtook() { t.c.note(owner.Bypass, t.v.ring.PartitionOf(t.key.Token)) }

// wait notes that later messages may overtake the object.
func (a *arrival) wait(c *Coordinator, p ring.Partition) {
	if !a.waits {
		a.waits, a.waitsAt = true, p
		c.own.AddArriving(p, 1)
	}
}

// end notes the outcome of the merge. A refused object is a bypass, because its writer may reach its
// quorum without hearing of the refusal.
func (a *arrival) end(c *Coordinator, t ring.Token, err error) {
	if err != nil {
		c.bypassedToken(t)
	}
	if a.waits {
		c.own.AddArriving(a.waitsAt, -1)
	}
	*a = arrival{}
}
