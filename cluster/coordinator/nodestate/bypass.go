package nodestate

import (
	"sync"

	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// bypasses counts the events after which a copy at this node may differ from that of the partition's
// first replica, in a way that the order of messages does not show. Every store is such an event,
// unless its task sets replica.Scratch.InOrder.
type bypasses struct {
	mu sync.Mutex
	// count begins at the time of the start, so that no peer takes it for that of an earlier process.
	count uint64                 // guarded by mu
	told  map[ring.NodeID]uint64 // guarded by mu: the count that each peer was last told
	news  []ring.Partition       // guarded by mu: memory for ReportBypasses
}

// NoteBypass counts a bypass of a partition.
func (n *Node) NoteBypass(v *quorum.View, p ring.Partition) {
	b := &n.bypasses
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count++
	n.copyStates.At(v, p).bypassedAt = b.count
	n.Note(owner.Bypass, p)
}

// ReportBypasses lets send tell a peer of the partitions with a bypass after the count since, which the peer
// has, up to the present count. No bypass is counted during the call.
func (n *Node) ReportBypasses(to ring.NodeID, send func(v *quorum.View, since, count uint64, bypassed []ring.Partition) (sent bool)) {
	b := &n.bypasses
	b.mu.Lock()
	defer b.mu.Unlock()
	v, since := n.View(), b.told[to]
	if b.news = b.news[:0]; since != b.count {
		for p := range ring.Partition(v.Ring.Q) {
			if n.copyStates.At(v, p).bypassedAt > since {
				b.news = append(b.news, p)
			}
		}
	}
	if send(v, since, b.count, b.news) && since != b.count {
		b.told[to] = b.count
	}
}

// OwesBypasses reports whether a peer has not been told of the latest bypass.
func (n *Node) OwesBypasses(to ring.NodeID) bool {
	b := &n.bypasses
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.told[to] != b.count
}

// NoteBypassOf counts a bypass of a token's partition. The first ring counts for all that came before
// it.
func (n *Node) NoteBypassOf(t ring.Token) {
	if v := n.View(); v != nil && t < ring.TokenEnd {
		n.NoteBypass(v, v.Ring.PartitionOf(t))
	}
}

// bypassShared counts a bypass of the partitions that this node shares with another one.
func (n *Node) bypassShared(id ring.NodeID) {
	if v := n.View(); v != nil {
		for p := range ring.Partition(v.Ring.Q) {
			if v.Local[p] >= 0 && v.Ring.Holds(p, id) {
				n.NoteBypass(v, p)
			}
		}
	}
}

// bypassChanged counts a bypass of the partitions that differ from the view before, which may be nil.
// An object that was in order by one of the views need not be so by the other.
func (n *Node) bypassChanged(before, v *quorum.View) {
	for p := range ring.Partition(v.Ring.Q) {
		if before == nil || before.Ring.Q != v.Ring.Q || !v.OrdersLike(before, p) {
			n.NoteBypass(v, p)
		}
	}
}

// storeBypass is called before the replica stores an object that is not in order, and its result
// afterwards. Counting only before would let a comparison miss the object. Counting only afterwards
// would let a read return it.
func (n *Node) storeBypass(t ring.Token) (stored func()) {
	v := n.View()
	if v == nil {
		return func() {}
	}
	p := v.Ring.PartitionOf(t)
	n.Owner.AddArriving(p, 1)
	return n.copyStates.At(v, p).stored
}

// prepareBypasses makes the functions that storeBypass returns, so that it allocates nothing.
func (n *Node) prepareBypasses(v *quorum.View) {
	for p := range ring.Partition(v.Ring.Q) {
		if s := n.copyStates.At(v, p); s.stored == nil {
			s.stored = func() {
				n.NoteBypass(v, p)
				n.Owner.AddArriving(p, -1)
			}
		}
	}
}

// carriesObjects reports whether the receiver of a message is to store something. That is assumed of
// every kind with a key, except those that are known to store nothing.
func carriesObjects(m *wire.Message) bool {
	storesNothing := m.Kind.Reads() || m.Kind == wire.Write
	return !storesNothing && m.Kind.HasKey()
}
