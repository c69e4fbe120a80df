package txn

import (
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

const (
	// lookEvery is how often a node looks at its journals.
	lookEvery = 300 * time.Millisecond
	// A leader finishes the run of an entry that leaderLooks have found. Other replicas wait for replicaLooks,
	// because they get a drop only after the leader's next look.
	leaderLooks, replicaLooks = 2, 4
	// flushLooks come on top for a run that may wait for the flush of its effects, as long as a slow disk may take.
	flushLooks = int(liveness.SlowFlush/lookEvery) + 1
	// crowdedLooks is the number of looks for a run that is probably just slow.
	crowdedLooks = 16
)

func lookPeriod(v *quorum.View) time.Duration { return lookEvery + quorum.RoundTrips*v.RoundTrip() }

// journalWatch finds the runs that no node completes. One goroutine has it at a time.
type journalWatch struct {
	busy   atomic.Bool
	looked time.Time
	seen   map[journal.ID]int // by how many looks in a row, since a branch has last worked on the run
	losses atomic.Int64       // of connections, since the last look
	calm   int                // looks since the last such loss
}

// WatchJournals is called with each Heartbeat.
func (c *Coordinator) WatchJournals() {
	w := &c.journals.watch
	if !c.node.Options.Terms.Used() {
		return
	}
	if c.tellOfWork(); !w.busy.CompareAndSwap(false, true) {
		return
	}
	v := c.node.View()
	isDue := v != nil && (time.Since(w.looked) >= lookPeriod(v) || len(c.deposedJournals(v)) > 0)
	if !isDue || !c.node.Tasks.Go(0, func() { defer w.busy.Store(false); c.tendJournals() }) {
		w.busy.Store(false)
	}
}

// deposedJournals returns the open journals of the partitions that this node does not lead any more.
func (c *Coordinator) deposedJournals(v *quorum.View) (deposed []*openJournal) {
	for p := range ring.Partition(v.Ring.Q) {
		if j := c.journalStates.At(v, p).open.Load(); j != nil && !j.leads() {
			deposed = append(deposed, j)
		}
	}
	return deposed
}

func (c *Coordinator) tendJournals() {
	v, w := c.node.View(), &c.journals.watch
	for _, j := range c.deposedJournals(v) {
		j.close()
	}
	if time.Since(w.looked) < lookPeriod(v) {
		return
	}
	before, isWorkedOn := w.seen, c.journals.work.takeHeard()
	w.looked, w.seen = time.Now(), make(map[journal.ID]int)
	if w.calm++; w.losses.Swap(0) > 0 {
		w.calm = 0
	}
	c.node.ExpirePending(v, w.looked)
	c.expireReports(w.looked)
	note := func(p ring.Partition, entries []journal.Entry, looks int, j *openJournal) {
		for _, e := range entries {
			if w.seen[e.ID] = before[e.ID] + 1; isWorkedOn[e.ID] && c.hasMetNoFault(v, e.ID) {
				w.seen[e.ID] = 1
			}
			if w.seen[e.ID] >= looks && !c.isJustSlow(v, e.ID) && !c.mayAwaitFlush(v, e.Run, looks, j) {
				c.FinishLater(runOf(e, p))
			}
		}
	}
	for p := range ring.Partition(v.Ring.Q) {
		if j := c.journalStates.At(v, p).open.Load(); j != nil {
			note(p, j.tend(), leaderLooks, j)
			j.tendOverflow()
		} else if v.Local[p] >= 0 {
			entries, _ := c.node.StoredEntries(v, p) // the other replicas have the entries of a damaged record, too
			note(p, entries, replicaLooks, nil)
			c.takeOverOverflow(v, p)
		}
	}
}

// runOf returns the run whose end removes an entry from the journal of a partition. Release 0.9.0 has left entries for
// keys that were only probed, in partitions that their run does not list. These have no effects, and decide nothing.
func runOf(e journal.Entry, p ring.Partition) journal.Run {
	if slices.Contains(e.Partitions, p) || journal.HasEffects(e) {
		return e.Run
	}
	return journal.Run{ID: e.ID, Partitions: []ring.Partition{p}}
}

// isJustSlow reports whether a run is left to its own node for now. Under too much load most runs are slow. If all their
// replicas finished them too, that would take several times the work, and make the next runs slower still.
func (c *Coordinator) isJustSlow(v *quorum.View, id journal.ID) bool {
	return c.hasMetNoFault(v, id) && c.journals.watch.seen[id] < crowdedLooks && c.node.Options.ClientsWait()
}

// mayAwaitFlush reports whether a run that has had its looks is probably applied, and waits for a flush. Only its leader,
// which has the open journal j, knows that it is not.
func (c *Coordinator) mayAwaitFlush(v *quorum.View, run journal.Run, looks int, j *openJournal) bool {
	mayWait := c.journals.watch.seen[run.ID] < looks+flushLooks
	if mayWait && j != nil {
		j.change(func() { mayWait = j.book.IsApplied(run.ID) })
	}
	return mayWait && c.hasMetNoFault(v, run.ID)
}

// hasMetNoFault reports whether the node of a run is neither lost nor degraded, and no connection was lost during the
// looks at it.
func (c *Coordinator) hasMetNoFault(v *quorum.View, id journal.ID) bool {
	if w := &c.journals.watch; w.seen[id] > w.calm {
		return false
	}
	return id.Node == v.Self || !c.node.PeerIn(v, id.Node).IsOutlier() && c.node.NoteOverdue(id.Node) != liveness.Lost
}

// tend writes the drops that no vote has taken along, and returns the entries that remain.
func (j *openJournal) tend() (entries []journal.Entry) {
	var isDue bool
	j.change(func() {
		entries, _ = j.book.Entries()
		isDue = !j.book.IsConfirmed() && j.writing == 0
	})
	if isDue {
		j.writeSoon()
	}
	return entries
}
