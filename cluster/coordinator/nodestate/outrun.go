package nodestate

import (
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Cache describes a cache whose data centres may abandon each other. No method blocks.
type Cache interface {
	// EvictsAnyKey reports whether all keys but strict ones may be evicted at any time.
	EvictsAnyKey() bool
	// IsOutrun reports whether the local copy is being filled because others have collected tombstones without it.
	IsOutrun(p ring.Partition) bool
}

// EvictsAnyKey is that of Cache.
func (n *Node) EvictsAnyKey() bool { return n.Options.Cache != nil && n.Options.Cache.EvictsAnyKey() }

// MayEvict reports whether a key may be evicted at any time, unless its record is strict.
func (n *Node) MayEvict(name []byte) bool { return n.EvictsAnyKey() && !n.HasStrictPrefix(name) }

// IsCopyOutrun reports whether the local copy of a cache is outrun, and has no other lack.
func (n *Node) IsCopyOutrun(p ring.Partition) bool {
	return n.Owner.Lacks(p) == owner.LacksPast && n.EvictsAnyKey() && n.Options.Cache.IsOutrun(p)
}

// IsOutrun is IsCopyOutrun for a key that may be evicted.
func (n *Node) IsOutrun(p ring.Partition, name []byte) bool {
	return n.IsCopyOutrun(p) && !n.HasStrictPrefix(name)
}

// Collected returns the time up to which any replica of a token is known to have collected tombstones.
func (n *Node) Collected(v *quorum.View, t ring.Token) hlc.Timestamp {
	return max(n.Options.Replica.Collected(t), hlc.Timestamp(n.copyStates.At(v, v.Ring.PartitionOf(t)).collected.Load()))
}

// IsSourceOf reports whether the local copy may show the elements of a key. An outrun copy may if they are all too
// new to have a collected tombstone. It may read the disk.
func (n *Node) IsSourceOf(k replica.Key) bool {
	if n.Filled(k.Token) {
		return true
	}
	v := n.View()
	if !n.IsOutrun(v.Ring.PartitionOf(k.Token), k.Name) {
		return false
	}
	record, err := n.Options.Replica.Load(k)
	if err != nil || len(record) == 0 {
		return err == nil
	}
	var o vclock.Object
	return o.Decode(record) == nil && o.Term == 0 && !o.HasValueUpTo(n.Collected(v, k.Token))
}
