package nodestate

import (
	"sync/atomic"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// A strict record is decided once a majority has accepted it, and it stays so. A leader may tell of a decided record
// of an earlier term without storing it again, as any GET does. These functions spare it the question to the replicas.

// decidedRecords has hashes of records that were found decided. A later one replaces an earlier one.
type decidedRecords [1 << 14]atomic.Uint64

func (d *decidedRecords) of(t ring.Token, o *vclock.Object) (cell *atomic.Uint64, hash uint64) {
	const odd = 0x9e3779b97f4a7c15
	return &d[uint64(t)%uint64(len(d))], ((uint64(t)*odd^uint64(o.Term))*odd ^ uint64(o.Time())) * odd
}

// NoteDecided says that a majority vouches for a strict record.
func (n *Node) NoteDecided(t ring.Token, o *vclock.Object) {
	cell, hash := n.decided.of(t, o)
	cell.Store(hash)
}

// IsDecided reports whether a strict record of the local copy is known to be decided. All replicas have agreed on
// those from before the horizon.
func (n *Node) IsDecided(t ring.Token, o *vclock.Object) bool {
	cell, hash := n.decided.of(t, o)
	isAgreed := o.Time() <= n.Options.Replica.Collected(t) && n.Vouches(t, o)
	return cell.Load() == hash || isAgreed || n.Options.Terms.Of(t).HasSweptDecided(o)
}
