package owner

import (
	"time"

	"kvstore/cluster/ring"
)

// Where each data centre has its own primaries, a partition has a second lead. Its only rivals are the replicas in
// this node's data centre. The table keeps it as a further partition with those replicas, so all rules apply to it
// unchanged. Its trust says whether the local copy has what this data centre has acknowledged.

// localBit marks the name of a local lead. Messages carry it.
const localBit = ring.MaxPartitions

// Local returns the name of a partition's local lead. Leads, grants and Trust take it in place of the partition.
func Local(p ring.Partition) ring.Partition { return p | localBit }

// PartitionOf returns the partition of a lead, which may be a local one.
func PartitionOf(lead ring.Partition) ring.Partition { return lead &^ localBit }

// IsLocal reports whether the grant is one of a local lead.
func (g *Grant) IsLocal() bool { return g.part&localBit != 0 }

// followLocals adopts the local leads of a ring. parts are the states of its partitions, and members those of the
// ring before.
func (t *Table) followLocals(now time.Time, l *Layout, parts []partition, members []ring.NodeID, a *Actions) {
	locals := *t.locals.Load()
	if len(locals) == 0 && l.Locals == nil {
		return
	}
	if len(locals) != len(parts) {
		locals = halve(now, locals, len(parts), a)
		defer t.locals.Store(&locals)
	}
	for p := range locals {
		s, is := &locals[p], Placement{Since: l.Partitions[p].Since}
		if s.global = &parts[p]; l.Locals != nil {
			is = l.Locals[p]
		}
		switch had, has := s.place.Replicas != nil, is.Replicas != nil; {
		case had != has: // the same writes have run under the other lead so far
			s.unsettle(inherited)
			s.global.unsettle(inherited)
		case !has:
			s.place = is
			continue
		}
		t.place(now, s, is, members, a)
	}
}

// withLocal calls f for the state of a partition, and for that of its local lead.
func (t *Table) withLocal(p ring.Partition, f func(*partition)) {
	f(t.at(p))
	if local := t.at(Local(p)); local != &t.none {
		f(local)
	}
}
