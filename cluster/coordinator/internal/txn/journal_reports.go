package txn

import (
	"maps"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// The entries of a run with several branches outlast its reply, until its effects are acknowledged. Each branch then
// strips its entries, and reports to the node that has asked for the commit. That node has the run forgotten after the
// last report. If one is missing, the entries stay, and the run is finished like an abandoned one.
//
//	branchFlushed  has no body and no answer; its origin and its digest are the ID of the run

// reportingRuns has the runs that wait for reports at this node.
type reportingRuns struct {
	mu   sync.Mutex
	runs map[journal.ID]*reportingRun // guarded by mu
}

type reportingRun struct {
	journal.Run
	voters  []ring.NodeID // have a branch; this node may be one of them
	missing []ring.NodeID // have not reported
	since   time.Time
}

// expectReports comes before the branches of a run apply it.
func (c *Coordinator) expectReports(run journal.Run, voters []ring.NodeID) {
	s := &c.journals.reports
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs[run.ID] = &reportingRun{Run: run, voters: slices.Clone(voters), missing: slices.Clone(voters), since: time.Now()}
}

// report says that the effects of this node's branch are acknowledged.
func (c *Coordinator) report(id journal.ID, to ring.NodeID) {
	if to == c.node.Options.Self {
		c.noteReport(id, to)
		return
	}
	m := runMessage(branchFlushed, id, nil)
	m.Flags = wire.Later
	_ = c.node.Send(to, c.node.View(), m) // a lost one costs a recovery
}

// noteReport serves branchFlushed.
func (c *Coordinator) noteReport(id journal.ID, from ring.NodeID) {
	if r := c.journals.reports.count(id, from); r != nil {
		c.forgetAt(r.voters, r.Run)
	}
}

// count returns the run if the report of a node is its last one, and otherwise nil.
func (s *reportingRuns) count(id journal.ID, from ring.NodeID) *reportingRun {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.runs[id]
	if r == nil {
		return nil
	}
	if r.missing = slices.DeleteFunc(r.missing, func(n ring.NodeID) bool { return n == from }); len(r.missing) > 0 {
		return nil
	}
	delete(s.runs, id)
	return r
}

// expireReports stops waiting for reports whose runs a recovery has long finished.
func (c *Coordinator) expireReports(now time.Time) {
	s, before := &c.journals.reports, now.Add(-liveness.Limit)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.runs, func(_ journal.ID, r *reportingRun) bool { return r.since.Before(before) })
}
