package txn

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// The entries of a run stay in all its partitions for as long as its slowest branch votes or applies. The node of such
// a branch tells the replicas of these partitions, so that none takes the run for abandoned. A branch that only waits
// for the node of its program tells nothing.
//
//	branchWorking  the ID of each run: node 8 ‖ number 8, little endian; has no answer

// tellsPerLook is how often a node tells of slow work between two looks. Faster work causes no message.
const tellsPerLook = 3

// journalWork knows the runs on which a branch works, at this node or another one.
type journalWork struct {
	mu     sync.Mutex
	here   map[journal.ID]workingBranch // guarded by mu
	heard  map[journal.ID]bool          // guarded by mu: since the last look
	toldAt time.Time                    // guarded by mu
}

// workingBranch is a branch of this node that votes or applies.
type workingBranch struct {
	partitions []ring.Partition // of its run
	since      time.Time        // of its vote
	until      time.Time        // its limit
}

// beginWork says that the branch votes for a run, or applies it. endWork must follow.
func (b *branch) beginWork(run journal.Run) {
	w, now := &b.c.journals.work, time.Now()
	if b.workSince.IsZero() {
		b.workSince = now
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.here[run.ID] = workingBranch{run.Partitions, b.workSince, now.Add(max(b.timeout(), b.levels.Limit))}
}

func (c *Coordinator) endWork(id journal.ID) {
	w := &c.journals.work
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.here, id)
}

// awaitWork calls confirmVote or apply as work on the branch's run, and waits for the outcome.
func (b *branch) awaitWork(step func(committer)) error {
	b.beginWork(b.run)
	defer b.c.endWork(b.run.ID)
	return b.c.await(step)
}

// tellOfWork sends the messages that are due. It does not wait.
func (c *Coordinator) tellOfWork() {
	bodies, v := c.dueTells(time.Now()), c.node.View()
	for _, node := range slices.Sorted(maps.Keys(bodies)) {
		if node == v.Self {
			c.hearOfWork(bodies[node])
		} else {
			_ = c.node.Send(node, v, &wire.Message{Kind: wire.Branch, Method: branchWorking, Body: bodies[node]}) // a lost one costs a recovery
		}
	}
	if len(bodies) > 0 {
		c.node.Options.EndTurn()
	}
}

// dueTells returns the body of branchWorking for each node that is to get one.
func (c *Coordinator) dueTells(now time.Time) (bodies map[ring.NodeID][]byte) {
	w := &c.journals.work
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.here) == 0 {
		return nil
	}
	v := c.node.View() // it has the partitions of all these branches
	every := lookPeriod(v) / tellsPerLook
	if now.Sub(w.toldAt) < every {
		return nil
	}
	bodies = make(map[ring.NodeID][]byte)
	for id, b := range w.here {
		if now.Sub(b.since) < every || !c.getsOn(b, now) {
			continue
		}
		for _, node := range replicasOf(v, b.partitions) {
			bodies[node] = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(bodies[node], uint64(id.Node)), id.Number)
		}
		w.toldAt = now
	}
	return bodies
}

// getsOn reports whether a branch is within its limit, or behind work that moves. Otherwise it may hang on a disk.
func (c *Coordinator) getsOn(b workingBranch, now time.Time) bool {
	return now.Before(b.until) || c.node.GetsOn(now)
}

// replicasOf returns each replica of some partitions once.
func replicasOf(v *quorum.View, partitions []ring.Partition) (nodes []ring.NodeID) {
	for _, p := range partitions {
		nodes = append(nodes, v.Ring.Replicas(p)...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// hearOfWork serves branchWorking.
func (c *Coordinator) hearOfWork(body []byte) {
	w := &c.journals.work
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.heard == nil {
		w.heard = make(map[journal.ID]bool)
	}
	for r := codec.NewReader(body); r.More(); {
		w.heard[journal.ID{Node: ring.NodeID(r.LittleUint64()), Number: r.LittleUint64()}] = true
	}
}

// takeHeard returns the runs on which a branch has worked since the last call.
func (w *journalWork) takeHeard() (heard map[journal.ID]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	heard, w.heard = w.heard, nil
	return heard
}
