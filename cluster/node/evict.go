package node

import (
	"maps"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/merkle"
	"kvstore/cluster/node/sideline"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// withOwnOps returns the operations of clients and those of the node itself.
func withOwnOps(ofClients map[string]*op.Op) map[string]*op.Op {
	ops := map[string]*op.Op{}
	for _, own := range evict.Ops() {
		ops[own.Name] = own
	}
	maps.Copy(ops, ofClients)
	return ops
}

func (n *Node) openEvictor() {
	n.Cache = evict.New(evict.Options{
		Self: n.id.Node, Limit: n.o.Cache, Ring: n.ring.Load, Now: n.o.Now, Replica: n.Replica, Submit: n.coord.Submit, State: n.Coordination, Ops: n.o.Ops,
		EndTurn: n.commits.EndTurn, Comparisons: n.Repair, LowOnSpace: n.Storage.LowOnSpace, Reclaim: n.reclaim, OnEvicted: n.o.Testing.OnEvicted,
		Hints: func() (count int64) {
			for _, h := range n.Handoff.Hints().Stats() {
				count += h.Count
			}
			return count
		},
		Appeal: n.openSideline(), Refuses: n.refusesWrites, Behind: n.reach.SaysBehind, Calls: n.calls, Work: n.work, Logger: n.log,
	})
	evict.Guard(n.o.Ops, n.Cache.Protected) // the coordinator shares the map, and has no request yet
}

// sidelinedFor is the time that the others have to collect tombstones, once they may abandon this node.
const sidelinedFor = 30 * time.Second

// openSideline returns evict.Options.Appeal.
func (n *Node) openSideline() (appeal func()) {
	referee := sideline.New(sideline.Options{
		Self: n.id.Node, Ring: n.ring.Load, Calls: n.calls, Refuses: n.refusesWrites, Lacks: func() bool { return n.Spare.Lacking() > 0 },
		Disconnect: func() {
			d := merkle.LastWriteWithin(len(n.ring.Load().Members)) + sidelinedFor
			n.log.Warn().Stringer("for", d).Msg("the disk or a link of this node keeps the cache from freeing room; disconnecting from all members")
			end := time.Now().Add(d)
			n.Members.Isolate(func() bool { return time.Now().Before(end) })
		},
	})
	return func() {
		keepsMajority := n.ring.Load().EffectiveN() >= 3
		if keepsMajority && (backlog{n}).MayAbandon(1) {
			referee.Appeal(n.work.Context())
		}
	}
}

// reclaim implements evict.Options.Reclaim. The engine leaves obsolete values in the active memtable, and in
// tables of which they are a small part.
func (n *Node) reclaim(live int64) bool {
	if n.Load.Stored() <= live+live/4+n.o.Storage.MemtableSize {
		return false
	}
	n.Storage.Reclaim()
	return true
}

// fillsCache reports whether this node is being filled as a member of a cache, as after it was abandoned.
func (n *Node) fillsCache() bool { return n.Cache.IsActive() && n.Repair.Metrics.Filling.Load() > 0 }

// isOutdated reports whether this node misses keys, so that others have to run writes, and to choose what is evicted.
func (n *Node) isOutdated() bool {
	missesEvictions := n.Cache.IsActive() && n.refusesWrites()
	return n.hasLostCopies() || n.fillsCache() || missesEvictions
}

// hasLostCopies reports whether this node fills a copy that the ring takes for whole. The copies that replace those of
// a dead member do not count, because all nodes may fill some at once.
func (n *Node) hasLostCopies() bool {
	v := n.Coordination.View()
	if v == nil || n.Repair.Metrics.Filling.Load() == 0 {
		return false
	}
	for p, here := range v.Local {
		first, _ := v.Ring.TokenRange(ring.Partition(p))
		if here >= 0 && v.Placements[p].Filling>>uint(here)&1 == 0 && !n.Coordination.Filled(first) {
			return true
		}
	}
	return false
}

func (n *Node) refusesWrites() bool { return n.Storage.WriteError() != nil }

// mayHoldEvicted reports whether the fill of a cache has not reached a slot yet.
func (n *Node) mayHoldEvicted(s ring.Slot) bool {
	if !n.fillsCache() {
		return false
	}
	r := n.ring.Load()
	first, _ := r.TokenRange(r.OfSlot(s))
	return !n.Coordination.Filled(first)
}
