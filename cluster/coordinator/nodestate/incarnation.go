package nodestate

import (
	"sync"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/invariant"
)

// incarnations has the incarnations under which this node writes where it must not write under its
// own, Options.Incarnation.
//
// An event claims to have seen all earlier events of its incarnation; see "What must stay true" in
// package vclock. After a node has dropped or lost a copy, that would include the events that went
// with the copy. Other replicas would drop values that nothing has replaced. So the next event
// needs an incarnation that was never used. This concerns
//
//   - partitions that this node does not replicate: it drops their records once the replicas
//     have them. Their incarnations are kept in memory, so each start begins new ones.
//   - replicas that have dropped their copy when the partition moved away, and get it again.
//   - replicas with a damaged record, and those that are filled because their copy was lost or
//     is old. The nodes that fill a copy need not have everything that the others have.
//
// Once a copy was dropped or lost, the node never writes to that partition under its own incarnation
// again.
type incarnations struct {
	mu          sync.Mutex
	byPartition map[ring.Partition]vclock.Incarnation // guarded by mu
}

// Incarnation returns the incarnation under which this node writes to a partition. The caller holds
// the key's lock.
func (n *Node) Incarnation(v *quorum.View, p ring.Partition) vclock.Incarnation {
	if v.Local[p] >= 0 && !n.copyStates.At(v, p).retired.Load() {
		return n.Options.Incarnation
	}
	s := &n.incarnations
	s.mu.Lock()
	defer s.mu.Unlock()
	if in, found := s.byPartition[p]; found {
		return in
	}
	if s.byPartition == nil {
		s.byPartition = make(map[ring.Partition]vclock.Incarnation)
	}
	in := v.Mark(n.Options.NewIncarnation())
	if invariant.Enabled && in == n.Options.Incarnation {
		panic("nodestate: a retired incarnation is used again")
	}
	s.byPartition[p] = in
	return in
}

// NoteLostRecord is NoteLostRecords for the partition of a key, whose lock the caller holds.
func (n *Node) NoteLostRecord(t ring.Token) {
	if v := n.View(); v != nil {
		n.NoteLostRecords(v.Ring.PartitionOf(t))
	}
}

// retire ends the use of the node's own incarnation for a partition.
func (n *Node) retire(s *copyState, p ring.Partition) {
	if s.retired.CompareAndSwap(false, true) && n.Options.OnRetired != nil {
		n.Options.OnRetired(p)
	}
}

// Retired returns the partitions in which this node must not write under its own incarnation; see
// Options.Retired.
func (n *Node) Retired() (ps []ring.Partition) {
	v := n.View()
	if v == nil {
		return n.Options.Retired
	}
	for p := range ring.Partition(v.Ring.Q) {
		if n.copyStates.At(v, p).retired.Load() {
			ps = append(ps, p)
		}
	}
	return ps
}

// NoteLostRecords says that this node has dropped or lost records of a partition: foreign records, the copy
// of a partition that has moved away, or records of its own. The caller holds the lock of each key,
// or knows that none of them is being written.
func (n *Node) NoteLostRecords(p ring.Partition) {
	if v := n.View(); v != nil && int(p) < v.Ring.Q {
		n.retire(n.copyStates.At(v, p), p)
		n.NoteBypass(v, p)
	}
	n.incarnations.mu.Lock()
	defer n.incarnations.mu.Unlock()
	delete(n.incarnations.byPartition, p)
}
