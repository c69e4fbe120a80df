package raft

import (
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// This file has the rules for all that uses a store beside the log: comparisons, repair, lists and the collection of tombstones.

// Copy describes the store of a replica. The host brings it to the others.
type Copy struct {
	ID       ring.NodeID
	Standing Standing
	// Edition changes whenever the store may have lost records, and with each process.
	Edition       uint64
	Applied, Hole Index
	// Reflects is the highest index whose effects the store may have. For records of repair, the host takes it after it has
	// read them. With lazy flushes it also flushes before it sends them.
	Reflects Index
}

// Copy describes the store of this replica.
func (n *Node) Copy() Copy {
	return Copy{
		ID: n.config.Self, Standing: n.state.Standing, Edition: n.config.Edition + n.losses,
		Applied: n.applied, Hole: n.state.Hole, Reflects: max(n.out.handed, n.state.Repaired),
	}
}

// has reports whether the store has the effects of all entries up to an index.
func (c Copy) has(i Index) bool { return c.Hole == 0 && c.Applied >= i }

// HasAll reports whether the store has the effects of all entries up to an index. Lists, counts and backups need such a
// store: a majority has each acknowledged write in its logs, but perhaps none in its store.
func (n *Node) HasAll(i Index) bool {
	if n.state.AwaitsOrigin {
		return false
	}
	if !n.Copy().has(i) && (n.keeps(ListApplied) || n.log.last() < i) {
		return false
	}
	n.assert(n.Copy().has(i), "16: a store counts for entries that it has not applied")
	return true
}

// End returns the position of the last entry, committed or not.
func (n *Node) End() Position { return n.log.position(n.log.last()) }

// Covers reports whether this replica has stored each committed entry of another one, whose log ends at a position. It need not
// know of their commits: a leader that it elects adopts its log, or a later one.
func (n *Node) Covers(end Position) bool {
	isWhole := n.state.Hole == 0 && !n.state.AwaitsOrigin
	return isWhole && !end.After(n.log.position(max(n.out.stored, n.applied)))
}

// Agreed returns the horizon up to which this store has all effects that will ever be committed. Tombstones may go once
// all replicas have agreed.
func (n *Node) Agreed() hlc.Timestamp {
	horizon := n.agreed
	if n.state.Hole != 0 {
		horizon = 0
	}
	if !n.keeps(AgreeApplied) {
		horizon = n.state.Horizon
	}
	n.assert(horizon <= n.agreed, "12: a replica agrees to a horizon that it has not applied")
	return horizon
}

// TakesRepair reports whether the store may take records of another copy now. If so, the host writes the next Ready first.
func (n *Node) TakesRepair(from Copy) bool {
	switch {
	case n.state.AwaitsOrigin && n.state.Hole == 0: // they may be ahead of the origin
		return false
	case from.Reflects <= n.applied:
	case n.state.Hole == 0 && n.keeps(NeverAhead):
		return false
	case from.Reflects > n.state.Repaired:
		n.assert(n.state.Hole != 0, "14: a store without a hole gets ahead of its log")
		n.state.Repaired, n.out.isStateChanged = from.Reflects, true
	}
	return true
}

// OpenHole says that the store has lost records which it cannot tell. A leader stops serving. The replica also loses its vote: it may
// have been the one voter of a majority that had those records.
func (n *Node) OpenHole() {
	n.state.Hole, n.compared, n.intact = max(n.state.Hole, n.out.handed, 1), 0, 0
	if n.losses++; n.keeps(DamageCostsVote) {
		n.state.Standing = min(n.state.Standing, Accepts)
	}
	n.saveState()
}

// MaySkipPart is for an applier that lacks the base of a collection's part, and has pulled that key from another copy
// without finding the base. It reports whether the entry at an index may be applied without that part. Otherwise this log
// may be one of the part's two disks, so the applier waits, and pulls again.
func (n *Node) MaySkipPart(at Index, pulled Copy) bool {
	if !pulled.has(at) && n.keeps(AwaitBase) {
		return false
	}
	n.assert(pulled.has(at), "15: the applier drops a part that no store may have")
	return true
}

// HasOnlyJumped reports whether the store has a hole, and lacks only the effects of known entries.
func (n *Node) HasOnlyJumped() bool { return n.intact != 0 }

// Comparison is the fetching of all records of some other stores, to close a hole.
type Comparison struct {
	Sources []Copy
	// Unless After is 0, it suffices to fetch the keys of the entries behind that index, up to Hole.
	After, Hole Index

	losses uint64
}

// BeginComparison chooses sources among the copies that the host reaches, best first. It returns false if they do not
// suffice yet, or if there is nothing to compare.
func (n *Node) BeginComparison(copies []Copy) (Comparison, bool) {
	hole, members := n.state.Hole, n.Membership()
	if hole <= n.compared || n.state.AwaitsOrigin {
		return Comparison{}, false
	}
	usable := slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool { return c.Applied < hole && n.keeps(SourceApplied) })
	voters := slices.DeleteFunc(slices.Clone(usable), func(c Copy) bool { return c.Standing != Votes || !members.Has(c.ID) })
	isLeftOut := func(id ring.NodeID) bool {
		return !slices.ContainsFunc(usable, func(c Copy) bool { return c.ID == id })
	}
	c := Comparison{Hole: hole, losses: n.losses}
	switch whole := slices.IndexFunc(usable, func(c Copy) bool { return c.Hole == 0 || !n.keeps(EnoughSources) }); {
	case whole >= 0:
		c.Sources, c.After = usable[whole:][:1], n.intact
	case n.state.Standing == Votes && members.Has(n.config.Self) && len(voters)+1 >= members.majority():
		// One of them had each committed entry in its log, and has applied it before any jump.
		c.Sources = voters[:members.majority()-1]
	case n.applied >= hole && !slices.ContainsFunc(n.Others(), isLeftOut):
		c.Sources = usable
	default:
		return Comparison{}, false
	}
	n.assert(!slices.ContainsFunc(c.Sources, func(c Copy) bool { return c.Applied < hole }), "7: a source has not applied the hole")
	return c, true
}

// EndComparison says that the store has taken all records of the sources. now describes those again, after that.
func (n *Node) EndComparison(c Comparison, now []Copy) {
	isSame := slices.EqualFunc(c.Sources, now, func(a, b Copy) bool { return a.ID == b.ID && a.Edition == b.Edition })
	if c.losses != n.losses || !isSame && n.keeps(SameEdition) {
		return
	}
	n.assert(isSame, "7: a source may have lost records during the comparison")
	if n.compared = max(n.compared, c.Hole); !n.keeps(SameHole) {
		n.compared = max(n.compared, n.state.Hole)
	}
	n.closeHole()
	n.regainVote()
}

// closeHole ends a compared hole, once the log has caught up with all that repair has brought.
func (n *Node) closeHole() {
	s := &n.state
	isCaughtUp := n.applied >= s.Repaired
	if s.Hole == 0 || min(n.compared, n.applied) < s.Hole || !isCaughtUp && n.keeps(HoleUntilLast) {
		return
	}
	n.assert(isCaughtUp, "14: a hole closes while the store is ahead of its log")
	s.Hole, n.compared, n.intact, n.closedBy = 0, 0, 0, n.out.writes+1
	n.saveState()
}
