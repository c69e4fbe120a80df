package txn

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/replicate"
	"kvstore/cluster/liveness"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// The entries of a run on several partitions outlast its reply, until its effects are flushed; see package journal. Each
// branch then strips its entries, and reports to the node that has asked for the commit. That node has the run
// forgotten after the last report. If one is missing, the entries stay, and the run is finished like an abandoned one.
//
//	branchFlushed  has no body and no answer; its origin and its digest are the ID of the run

// hasSeveralLogs reports whether a power failure can keep a later write of a run, and lose an earlier one.
func (c *Coordinator) hasSeveralLogs() bool { return len(c.node.View().Peers) > 1 }

// mustFlush reports whether a rule makes something of so many partitions wait for disks.
func (c *Coordinator) mustFlush(rule term.Rule, partitions int) bool {
	isAtRisk := partitions > 1 && c.node.Options.Flusher.IsNeeded()
	return isAtRisk && c.hasSeveralLogs() && c.node.KeepsRule(rule)
}

// unflushedRuns has the runs that wait for reports at this node.
type unflushedRuns struct {
	mu   sync.Mutex
	runs map[journal.ID]*unflushedRun // guarded by mu
}

type unflushedRun struct {
	journal.Run
	voters  []ring.NodeID // have a branch; this node may be one of them
	missing []ring.NodeID // have not reported
	since   time.Time
}

// expectReports comes before the branches of a run apply it. It returns the node to which they are to report. After 0
// the caller forgets the run once its effects are acknowledged.
//
// It waits with fsync=always too, because another node may have everysec.
func (c *Coordinator) expectReports(run journal.Run, voters ...ring.NodeID) ring.NodeID {
	isAtRisk := len(run.Partitions) > 1 && c.node.Options.Flusher != nil && c.hasSeveralLogs()
	if !isAtRisk || !c.node.KeepsRule(term.FlushEffects) {
		return 0
	}
	s := &c.journals.unflushed
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs[run.ID] = &unflushedRun{Run: run, voters: slices.Clone(voters), missing: slices.Clone(voters), since: time.Now()}
	return c.node.Options.Self
}

// noteReport serves branchFlushed.
func (c *Coordinator) noteReport(id journal.ID, from ring.NodeID) {
	if r := c.journals.unflushed.count(id, from); r != nil {
		c.forgetAt(r.voters, r.Run)
	}
}

// count returns the run if the report of a node is its last one, and otherwise nil.
func (s *unflushedRuns) count(id journal.ID, from ring.NodeID) *unflushedRun {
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

// expireReports stops waiting for flushes whose runs a recovery has long finished.
func (c *Coordinator) expireReports(now time.Time) {
	s, before := &c.journals.unflushed, now.Add(-liveness.Limit)
	c.replicas.ForgetFlushes(before)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.runs, func(_ journal.ID, r *unflushedRun) bool { return r.since.Before(before) })
}

// appliedBranch is what is left of a branch until its effects are flushed.
type appliedBranch struct {
	c         *Coordinator
	run       journal.ID
	reportsTo ring.NodeID
	journals  []*openJournal
	missing   atomic.Int32 // calls of arrive
}

// stripWhenFlushed comes before the branch replicates its effects. The caller calls arrive once they are acknowledged.
func (b *branch) stripWhenFlushed() *appliedBranch {
	a := &appliedBranch{c: b.c, run: b.run.ID, reportsTo: b.reportsTo}
	mustFlush := b.wrote() && b.c.node.Options.Flusher.IsNeeded()
	a.missing.Store(1)
	for _, p := range b.partitions {
		a.journals = append(a.journals, p.journal)
		if mustFlush && journal.HasEffects(p.entry) && p.to.Place().N > 1 {
			p.flushed = a.expect()
		}
	}
	if mustFlush {
		arrive := a.expect()
		b.c.node.Options.Flusher.Later(func(err error) {
			if err == nil {
				arrive()
			}
		})
	}
	return a
}

// expect lets the branch wait for the first call of a function.
func (a *appliedBranch) expect() func() {
	a.missing.Add(1)
	return sync.OnceFunc(a.arrive)
}

func (a *appliedBranch) arrive() {
	if a.missing.Add(-1) > 0 {
		return
	}
	for _, j := range a.journals {
		j.strip(a.run)
	}
	if a.reportsTo == a.c.node.Options.Self {
		a.c.noteReport(a.run, a.reportsTo)
		return
	}
	m := runMessage(branchFlushed, a.run, nil)
	m.Flags = wire.Later
	_ = a.c.node.Send(a.reportsTo, a.c.node.View(), m) // a lost one costs a recovery
}

// sendRidersAfterFlush spares distant nodes the round trip of their branches' answers. A rider cannot travel with a
// record that this node has not flushed. So it follows with the digest of that record, and counts once its node
// has flushed that too.
func (w *journalWrite) sendRidersAfterFlush(lists []replicate.ReplyList) {
	n, v, key := w.c.node, w.to.View, w.j.key
	fence := binary.AppendUvarint(binary.LittleEndian.AppendUint64(nil, w.digest), uint64(w.j.tenure.Term))
	n.Options.Flusher.Now(func(err error) {
		for i := 0; i < len(lists) && err == nil; i++ {
			_ = n.Send(lists[i].Node, v, &wire.Message{ // the answer of the branch follows in any case
				Kind: wire.ReplicateMany, Flags: wire.Flush | wire.NoAck, Token: key.Token, DB: key.DB,
				Object: message.AppendEntry(nil, wire.DigestOnly, key, fence), Origin: wire.Several, Body: lists[i].Body,
			})
		}
	})
}
