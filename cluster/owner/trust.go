package owner

import (
	"slices"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
)

// Trust says how far the local copy of a partition can be relied on. Each level includes those before it.
type Trust uint8

// The levels of trust.
const (
	Lacking   Trust = iota // the copy answers no reads
	Inherited              // another node has had the lead: all writes at a majority read a quorum first
	Unsettled              // another node may have written: writes that depend on the value read a quorum first
	Settled                // writes run on the local copy
	Synced                 // reads run on it too, validated by Sync; only the first replica knows this
)

// Trust returns how far the local copy can be relied on.
func (t *Table) Trust(p ring.Partition) Trust {
	s := t.at(p)
	switch word := s.word.Load(); {
	case word&(lacksPast|lacksLatest) != 0:
		return Lacking
	case word&inherited != 0:
		return Inherited
	case word&unsettled != 0:
		return Unsettled
	case s.syncedAt.Load() != s.disturbances.Load():
		return Settled
	}
	return Synced
}

// abstains reports whether the local copy may have lost writes. Its node may have forgotten a lead with them, so the
// next holder counts as having inherited one.
func (t *Table) abstains(p ring.Partition) bool {
	return t.o.Terms != nil && t.o.Terms.At(PartitionOf(p)).Role() != term.Votes
}

// Lack is a set of reasons for which a copy answers no reads. It still takes writes.
type Lack uint32

// The reasons.
const (
	LacksPast   Lack = lacksPast   // earlier versions, until Filled
	LacksLatest Lack = lacksLatest // the latest versions, which the replaced copy may have, until CaughtUp
)

// Lacks returns why the local copy answers no reads; 0 if it does.
func (t *Table) Lacks(p ring.Partition) Lack {
	return Lack(t.at(p).word.Load() & (lacksPast | lacksLatest))
}

// Disturbances returns how often a partition became unsettled or had a bypass. A comparison of its replicas
// or a read notes the count when it begins.
func (t *Table) Disturbances(p ring.Partition) uint64 { return t.at(p).disturbances.Load() }

// AddArriving changes the number of objects that have reached the node, and that its copy has not stored.
func (t *Table) AddArriving(p ring.Partition, n int32) { t.at(p).oldest().arriving.Add(n) }

// IsWhole reports whether the copy lacks nothing, and has stored every object that has reached it.
func (t *Table) IsWhole(p ring.Partition) bool {
	s := t.at(p)
	return s.oldest().arriving.Load() == 0 && !s.has(lacksPast|lacksLatest)
}

// IsUndisturbed reports whether the copy is whole, and Disturbances is still count. The order matters: a
// bypass is counted before it stops arriving.
func (t *Table) IsUndisturbed(p ring.Partition, count uint64) bool {
	return t.IsWhole(p) && t.Disturbances(p) == count
}

// IsComparable reports whether a comparison of the replicas could raise the trust now.
func (t *Table) IsComparable(p ring.Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isComparable(t.at(p))
}

// isComparable is false while a replica is avoided, because others may go on to write in its place.
func (t *Table) isComparable(s *partition) bool {
	isAvoided := func(id ring.NodeID) bool { return !t.prompt[id] }
	return s.isAt(t.o.Self) && !s.has(lacksPast|lacksLatest) && !slices.ContainsFunc(s.writers(), isAvoided)
}

// unsettle notes that another node may have written what this one has not seen. more are further flags.
func (s *partition) unsettle(more uint32) {
	s.unsettledAt = s.disturbances.Add(1)
	s.set(unsettled|more, true)
	if s.global != nil { // its comparison settles both
		s.global.unsettle(0)
	}
}

// unsettleShared unsettles the partitions that this node shares with a node, which may be itself.
func (t *Table) unsettleShared(id ring.NodeID) {
	for _, s := range t.all {
		if s.isAt(t.o.Self) && s.isAt(id) {
			s.unsettle(0)
		}
	}
}

// compared settles a partition, unless it became unsettled after the comparison began. Peers carry only the
// low bits of the count.
func (t *Table) compared(p ring.Partition, count uint32) {
	s := t.at(p)
	now := s.disturbances.Load()
	if began := now - uint64(uint32(now)-count); t.isComparable(s) && s.unsettledAt <= began {
		t.withLocal(p, func(s *partition) { s.set(unsettled|inherited, false) })
	}
}

// equal makes a settled partition synced, unless it was disturbed after the comparison began.
func (s *partition) equal(count uint32) {
	if now := s.disturbances.Load(); !s.has(unsettled) && uint32(now) == count {
		s.syncedAt.Store(now)
	}
}
