package txn

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/ring"
)

// The nodes of a cluster take their backups at different moments. So no strict transaction on several keys commits
// meanwhile: a lull. Each step ends at all nodes before the next one begins:
//
//	BeginLull      further commits wait, and those under way end
//	AwaitJournals  no local journal has effects any more
//	               (the backups)
//	CheckLull      an error says that a transaction has committed after all
//	EndLull        commits go on
//
// Safety rests on CheckLull alone. A commit has its entries at majorities, so it cannot escape that step if
// the nodes are a majority of each partition, whatever an absent node does.

// maxLull ends a lull whose backup has died or is too slow.
const maxLull = 5 * time.Second

var errLull = op.Internal("the transaction waits for a backup")

// lulls is a node's part in lulls.
type lulls struct {
	present    atomic.Pointer[lull] // nil before the first
	committing atomic.Int64
	begun      atomic.Uint64 // commits
}

type lull struct {
	id    uint64
	over  <-chan struct{}
	end   func()
	since atomic.Uint64 // 1 + Coordinator.commits after AwaitJournals
}

// isOn reports whether commits have to wait.
func (l *lulls) isOn() bool {
	present := l.present.Load()
	if present == nil {
		return false
	}
	select {
	case <-present.over:
		return false
	default:
		return true
	}
}

// commitUnlessLull commits a run, unless a backup could tear it.
func (d *detached) commitUnlessLull(s shape) error {
	l, plan := &d.c.lulls, planCommit(s)
	if s.effect != strictEffect || !s.severalKeys || d.isOneEntry() { // a checkpoint has each entry whole, or not at all
		return d.commit(plan)
	}
	l.committing.Add(1)
	defer l.committing.Add(-1)
	if l.isOn() && !d.flushed {
		return errLull
	}
	l.begun.Add(1)
	return d.commit(plan)
}

// awaitLull follows errLull. The transaction holds no key meanwhile.
func (d *detached) awaitLull() {
	began := time.Now()
	d.c.node.Options.EndTurn()
	<-d.c.lulls.present.Load().over
	d.excuse(time.Since(began))
}

// commits changes with each commit that this node runs or stores.
func (c *Coordinator) commits() uint64 { return c.lulls.begun.Load() + c.node.JournalsWithEffects() }

// BeginLull begins a lull with an id, in place of any other.
func (c *Coordinator) BeginLull(id uint64) error {
	c.startLull(id)
	return c.duringLull(id, func(*lull) bool { return c.lulls.committing.Load() == 0 && c.journals.held.Load() == 0 })
}

func (c *Coordinator) startLull(id uint64) {
	ctx, end := context.WithTimeout(c.node.Tasks.Context(), maxLull)
	if before := c.lulls.present.Swap(&lull{id: id, over: ctx.Done(), end: end}); before != nil {
		before.end()
	}
}

// AwaitJournals is the second step of a lull.
func (c *Coordinator) AwaitJournals(id uint64) error {
	return c.duringLull(id, func(l *lull) bool {
		if c.applyVotes() != nil {
			return false
		}
		v, commits, isQuiet := c.node.View(), c.commits(), true
		for p := range ring.Partition(v.Ring.Q) {
			if j := c.journalStates.At(v, p).open.Load(); j != nil {
				j.tend()
			}
			entries, err := c.node.StoredEntries(v, p)
			isQuiet = isQuiet && err == nil && !slices.ContainsFunc(entries, journal.HasEffects)
		}
		if isQuiet {
			l.since.Store(1 + commits)
		}
		return isQuiet
	})
}

// duringLull waits for a condition, for as long as a lull lasts.
func (c *Coordinator) duringLull(id uint64, holds func(*lull) bool) error {
	for l := c.lulls.present.Load(); c.lulls.isOn() && l.id == id; l = c.lulls.present.Load() {
		done := holds(l)
		if c.node.Options.EndTurn(); done {
			return nil
		}
		time.Sleep(inflight.Tick)
	}
	return op.ErrNoLull
}

// EndLull is the last step of a lull.
func (c *Coordinator) EndLull(id uint64) {
	if l := c.lulls.present.Load(); l != nil && l.id == id {
		l.end()
	}
}

// CheckLull returns op.ErrNoLull if this node has run or stored a commit since AwaitJournals.
func (c *Coordinator) CheckLull(id uint64) error {
	if c.applyVotes() != nil {
		return op.ErrNoLull
	}
	if l := c.lulls.present.Load(); l == nil || l.id != id || l.since.Load() != 1+c.commits() {
		return op.ErrNoLull
	}
	return nil
}
