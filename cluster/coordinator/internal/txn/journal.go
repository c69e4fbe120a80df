package txn

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
)

// journals is what the journals of a node share; see package journal.
type journals struct {
	// mu guards the books of all partitions, so a branch adds its entries in one step. The locks of keys come
	// before it.
	mu        sync.Mutex
	finishing map[journal.ID]bool // guarded by mu; see FinishLater
	held      atomic.Int32        // keys that the entries of open journals hold
	watch     journalWatch
	work      journalWork
	reports   reportingRuns
}

// journalState is what a node knows of the journal of one partition.
type journalState struct {
	open         atomic.Pointer[openJournal] // changes under journals.mu; nil if this node has no tenure
	opening      []func(error)               // guarded by journals.mu: wait for takeOver
	isTakingLead atomic.Bool                 // see LeadIfPrimary
}

// openJournal is the journal of a partition during one tenure.
type openJournal struct {
	c         *Coordinator
	partition ring.Partition
	of        int // partitions that the ring had
	key       replica.Key
	tenure    *term.Tenure
	held      atomic.Int32 // Book.Held
	log       *replog.Log  // nil without replicated logs
	overflow  *openJournal // see journal_overflow.go; nil in that record itself
	// exists says that a majority has the record. Only then may it get entries: a leader that finds no record
	// does not write one, so that partitions without such transactions never have a journal.
	exists atomic.Bool

	// journals.mu guards the rest.
	book     journal.Book
	closed   bool
	sender   *branch                  // has the overflow record, and has not voted yet
	parked   map[ring.Token][]uint64  // writes that wait for held keys
	busy     map[journal.ID]time.Time // large entries that are being applied, and until when no other node may
	links    []byte                   // of the entries that no write has had yet
	next     []confirmation           // wait for the next write
	writing  int                      // writes under way
	lastSize int                      // of the book, when the last one began
}

// journalLevels are the levels of all writes of a journal.
var journalLevels = op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Strict}

// journalOf returns the journal that a tenure has taken over, or nil.
func (c *Coordinator) journalOf(v *quorum.View, p ring.Partition, t *term.Tenure) *openJournal {
	if j := c.journalStates.At(v, p).open.Load(); j != nil && j.tenure == t && j.fits(v) {
		return j
	}
	return nil
}

// fits is false for the journal of a single node once that has got logs.
func (j *openJournal) fits(v *quorum.View) bool { return j.log != nil || !j.c.logs.IsOn(v) }

// JournalAdmits reports whether a strict operation may use a key under its grant: the journal is taken over,
// and no entry holds the key.
func (c *Coordinator) JournalAdmits(to *replicate.Target, k replica.Key) bool {
	if c.logs.HasOneLog(to.View) {
		return true
	}
	j := c.journalOf(to.View, to.Partition, to.Grant.Tenure)
	return k.DB == replica.Journals || j != nil && !j.bookSays((*journal.Book).Bars, k.Token)
}

// IsInJournal reports whether an entry holds a key at this node.
func (c *Coordinator) IsInJournal(v *quorum.View, p ring.Partition, t ring.Token) bool {
	if c.journals.held.Load() == 0 {
		return false
	}
	j := c.journalStates.At(v, p).open.Load()
	return j != nil && j.bookSays((*journal.Book).Holds, t)
}

// bookSays asks the book about a key. It takes no lock while no key is held.
func (j *openJournal) bookSays(isHeld func(*journal.Book, ring.Token) bool, t ring.Token) bool {
	if j.held.Load() == 0 || !j.c.node.KeepsRule(term.Hold) {
		return false
	}
	j.c.journals.mu.Lock()
	defer j.c.journals.mu.Unlock()
	return isHeld(&j.book, t)
}

// leads reports whether the journal can be written. A log resigns when the lead goes, although the tenure lasts.
func (j *openJournal) leads() bool {
	if j.log != nil && !j.log.Status().ServesIn(j.tenure.Term) {
		return false
	}
	v := j.c.node.View()
	return j.c.node.Options.Terms.At(j.partition).Holds(j.tenure) && v.Ring.Q == j.of && j.fits(v)
}

// change runs fn under journals.mu, and wakes the writes whose keys are free afterwards. The caller holds no
// lock.
func (j *openJournal) change(fn func()) {
	var woken []uint64
	j.c.journals.mu.Lock()
	fn()
	j.count()
	for t, ids := range j.parked {
		if j.closed || !j.book.Bars(t) {
			woken = append(woken, ids...)
			delete(j.parked, t)
		}
	}
	j.c.journals.mu.Unlock()
	for _, id := range woken {
		j.c.node.Waiters.Wake(id, inflight.WakeRing)
	}
}

// size returns the bytes of the record.
func (j *openJournal) size() int {
	j.c.journals.mu.Lock()
	defer j.c.journals.mu.Unlock()
	return j.book.Size()
}

// mustFlush reports whether a rule makes a message wait for disks, whatever their policy. isSpread says that it may be of a
// run on several partitions. With one node, a power failure cannot keep a later write of a run and lose an earlier one.
func (c *Coordinator) mustFlush(rule term.Rule, isSpread bool) bool {
	hasSeveralLogs := c.node.Options.Flusher != nil && len(c.node.View().Peers) > 1
	return isSpread && hasSeveralLogs && c.node.KeepsRule(rule)
}

// mustFlushEffects is mustFlush for the effects of an entry.
func (j *openJournal) mustFlushEffects(e journal.Entry) bool {
	return journal.HasEffects(e) && j.c.mustFlush(term.FlushEffects, len(e.Partitions) > 1)
}

// strip takes keys and effects from the entry of a run.
func (j *openJournal) strip(id journal.ID) { j.change(func() { j.book.Strip(id) }) }

// count publishes the number of held keys. The caller holds journals.mu.
func (j *openJournal) count() {
	if n := int32(j.book.Held()); !j.closed {
		j.c.journals.held.Add(n - j.held.Swap(n))
	}
}

// close ends a journal whose tenure is over. Its entries go on holding their keys for operations of that tenure.
func (j *openJournal) close() {
	j.change(func() {
		if !j.closed {
			j.closed = true
			j.c.journals.held.Add(-j.held.Load())
			j.c.journalStates.At(j.c.node.View(), j.partition).open.CompareAndSwap(j, nil)
		}
	})
}

// AwaitJournal wakes a parked write when JournalAdmits may have another answer. g is a share of its grant.
func (c *Coordinator) AwaitJournal(v *quorum.View, p ring.Partition, t ring.Token, g owner.Grant, id uint64) {
	if j := c.journalOf(v, p, g.Tenure); j != nil {
		c.node.Owner.Release(&g)
		j.change(func() { j.parked[t] = append(j.parked[t], id) })
		return
	}
	c.takeOver(p, g, func(err error) {
		if err != nil {
			c.node.Timers.Set(id, inflight.WakeRing, inflight.RingWait)
		} else {
			c.node.Waiters.Wake(id, inflight.WakeRing)
		}
	})
}

// takeOver gets the lead and a term, reads the journal from a majority, and carries it. It takes the grant,
// which may be zero. then must not block.
func (c *Coordinator) takeOver(p ring.Partition, g owner.Grant, then func(error)) {
	v := c.node.View()
	s := c.journalStates.At(v, p)
	c.journals.mu.Lock()
	s.opening = append(s.opening, then)
	isFirst := len(s.opening) == 1
	c.journals.mu.Unlock()
	if !isFirst {
		c.node.Owner.Release(&g)
		return
	}
	probe := writes.Probe{View: v, Key: c.node.JournalKey(v, p), Levels: journalLevels, Timeout: c.journalTimeout(), Grant: g}
	c.writes.ProbeJournal(probe, func(reply []byte, under *owner.Grant, err error) {
		if err == nil && c.journalOf(v, p, under.Tenure) == nil {
			c.openJournal(v, p, under.Tenure, reply)
		} else {
			c.tookOver(s, err)
		}
	})
}

// journalTimeout bounds the wait for one request of a journal.
func (c *Coordinator) journalTimeout() time.Duration {
	return c.node.WriteTimeout() + quorum.RoundTrips*c.node.View().RoundTrip()
}

// tookOver ends takeOver.
func (c *Coordinator) tookOver(s *journalState, err error) {
	c.journals.mu.Lock()
	waiting := s.opening
	s.opening = nil
	c.journals.mu.Unlock()
	for _, then := range waiting {
		then(err)
	}
}

// openJournal opens the journal that takeOver has read, begins to finish its runs, and ends takeOver.
//
// A journal that may have runs on several partitions is flushed first. After a power failure, an entry that this
// majority lacks could otherwise return from the disk of the last leader.
func (c *Coordinator) openJournal(v *quorum.View, p ring.Partition, tenure *term.Tenure, reply []byte) {
	s := c.journalStates.At(v, p)
	entries, err := journal.Decode(bytes.Clone(reply[min(len(reply), 1):]))
	if err != nil {
		c.tookOver(s, message.StoreError(err))
		return
	}
	if before := s.open.Load(); before != nil {
		before.close()
	}
	j := &openJournal{c: c, partition: p, of: v.Ring.Q, key: c.node.JournalKey(v, p), tenure: tenure}
	j.log = c.logs.LogOf(v, j.key.DB, j.key.Token)
	j.parked, j.busy = make(map[ring.Token][]uint64), make(map[journal.ID]time.Time)
	j.exists.Store(len(reply) > 0)
	j.overflow = &openJournal{c: c, partition: p, of: v.Ring.Q, key: c.node.OverflowKey(v, p), tenure: tenure, log: j.log}
	j.change(func() {
		for _, e := range entries {
			if !c.node.KeepsRule(term.Inherit) {
				e.Keys = nil
			}
			j.book.Add(e, true)
		}
	})
	open := func(err error) {
		defer c.tookOver(s, err)
		if err != nil {
			j.close()
			return
		}
		j.change(func() { s.open.Store(j) })
		for _, e := range entries {
			c.FinishLater(e.Run)
		}
	}
	isCarried := j.exists.Load() && j.log == nil && c.node.KeepsRule(term.CarryJournal) // a log has flushed the first entry of the term
	if isCarried && c.mustFlush(term.FlushCarry, v.Ring.Q > 1) {
		j.confirm(confirmation{isDurable: true, then: open})
	} else {
		open(nil)
	}
}
