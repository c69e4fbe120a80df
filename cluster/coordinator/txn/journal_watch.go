package txn

import (
	"sync/atomic"
	"time"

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
)

// journalWatch finds the runs that no node completes. One goroutine has it at a time.
type journalWatch struct {
	busy   atomic.Bool
	looked time.Time
	seen   map[journal.ID]int // by how many looks in a row
}

// WatchJournals is called with each Heartbeat.
func (c *Coordinator) WatchJournals() {
	w := &c.journals.watch
	if !c.node.Options.Terms.Used() || !w.busy.CompareAndSwap(false, true) {
		return
	}
	if !c.node.Tasks.Go(0, func() { defer w.busy.Store(false); c.tendJournals() }) {
		w.busy.Store(false)
	}
}

func (c *Coordinator) tendJournals() {
	v, w := c.node.View(), &c.journals.watch
	if v == nil {
		return
	}
	for p := range ring.Partition(v.Ring.Q) {
		if j := c.journalStates.At(v, p).open.Load(); j != nil && !j.leads() {
			j.close()
		}
	}
	if time.Since(w.looked) < lookEvery+quorum.RoundTrips*v.RoundTrip() {
		return
	}
	before := w.seen
	w.looked, w.seen = time.Now(), make(map[journal.ID]int)
	c.node.ExpirePending(v, w.looked)
	note := func(entries []journal.Entry, looks int) {
		for _, e := range entries {
			if w.seen[e.ID] = before[e.ID] + 1; w.seen[e.ID] >= looks {
				c.FinishLater(e.Run)
			}
		}
	}
	for p := range ring.Partition(v.Ring.Q) {
		if j := c.journalStates.At(v, p).open.Load(); j != nil {
			note(j.tend(), leaderLooks)
		} else if v.Local[p] >= 0 {
			entries, _ := c.node.StoredEntries(v, p) // the other replicas have the entries of a damaged record, too
			note(entries, replicaLooks)
		}
	}
}

// tend writes the drops that no vote has taken along, and returns the entries that remain.
func (j *openJournal) tend() (entries []journal.Entry) {
	var isDue bool
	j.change(func() {
		entries, _ = j.book.Entries()
		isDue = !j.book.IsConfirmed() && j.writing == 0
	})
	if isDue {
		j.flush()
	}
	return entries
}
