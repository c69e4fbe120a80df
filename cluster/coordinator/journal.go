package coordinator

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// journals is what the journals of a node share; see package journal.
type journals struct {
	// mu guards the books of all partitions, so a branch adds its entries in one step. The locks of keys come
	// before it.
	mu        sync.Mutex
	finishing map[journal.ID]bool // guarded by mu; see finishLater
	held      atomic.Int32        // keys that the entries of open journals hold
	pending   journal.Pending
	watch     journalWatch
	flights   flights
	lines     lines
}

func (s *journals) init() {
	s.finishing, s.lines.bySlot = make(map[journal.ID]bool), make(map[ring.Slot]*line)
}

// journalState is the part of a copyState for the partition's journal.
type journalState struct {
	open    atomic.Pointer[openJournal] // changes under journals.mu; nil if this node has no tenure
	opening []func(error)               // guarded by journals.mu: wait for takeOver
	name    atomic.Pointer[[]byte]      // see journalKey
	doubted atomic.Uint64               // the latest term in which a strict write has failed; see flights
}

// openJournal is the journal of a partition during one tenure.
type openJournal struct {
	c      *Coordinator
	part   ring.Partition
	key    replica.Key
	tenure *term.Tenure
	held   atomic.Int32 // Book.Held
	// exists says that a majority has the record. Only then may it get entries: a leader that finds no record
	// does not write one, so that partitions without such transactions never have a journal.
	exists atomic.Bool

	// journals.mu guards the rest.
	book    journal.Book
	closed  bool
	parked  map[ring.Token][]uint64  // writes that wait for held keys
	busy    map[journal.ID]time.Time // large entries that are being applied, and until when no other node may
	next    []confirmation           // wait for the next write of the record
	writing int                      // writes under way
}

// journalLevels are the levels of all writes of a journal.
var journalLevels = op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Strict}

func (v *view) journalKey(p ring.Partition) replica.Key {
	cached := &v.states[p].journal.name
	if cached.Load() == nil {
		cached.Store(new(journal.Name(v.ring, p)))
	}
	name := *cached.Load()
	return replica.Key{Token: ring.TokenOf(replica.Journals, name), DB: replica.Journals, Name: name}
}

// journalOf returns the journal that a tenure has taken over, or nil.
func (v *view) journalOf(p ring.Partition, t *term.Tenure) *openJournal {
	if j := v.states[p].journal.open.Load(); j != nil && j.tenure == t {
		return j
	}
	return nil
}

// journalAdmits reports whether a strict operation may use a key under its grant: the journal is taken over,
// and no entry holds the key.
func (r *replication) journalAdmits(k replica.Key) bool {
	j := r.v.journalOf(r.part, r.grant.Tenure)
	return k.DB == replica.Journals || j != nil && !j.holds(k.Token)
}

// isInJournal reports whether an entry holds a key at this node.
func (c *Coordinator) isInJournal(v *view, p ring.Partition, t ring.Token) bool {
	if c.journals.held.Load() == 0 {
		return false
	}
	j := v.states[p].journal.open.Load()
	return j != nil && j.holds(t)
}

func (j *openJournal) holds(t ring.Token) bool {
	if j.held.Load() == 0 || !j.c.keeps(term.Hold) {
		return false
	}
	j.c.journals.mu.Lock()
	defer j.c.journals.mu.Unlock()
	return j.book.Holds(t)
}

func (j *openJournal) leads() bool { return j.c.o.Terms.At(j.part).Holds(j.tenure) }

// change runs fn under journals.mu, and wakes the writes whose keys are free afterwards. The caller holds no
// lock.
func (j *openJournal) change(fn func()) {
	var woken []uint64
	j.c.journals.mu.Lock()
	fn()
	j.count()
	for t, ids := range j.parked {
		if j.closed || !j.book.Holds(t) {
			woken = append(woken, ids...)
			delete(j.parked, t)
		}
	}
	j.c.journals.mu.Unlock()
	for _, id := range woken {
		j.c.wake(id, timerRing)
	}
}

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
			j.c.view.Load().states[j.part].journal.open.CompareAndSwap(j, nil)
		}
	})
}

// awaitJournal wakes a parked write when journalAdmits may have another answer. g is a share of its grant.
func (c *Coordinator) awaitJournal(v *view, p ring.Partition, t ring.Token, g owner.Grant, id uint64) {
	if j := v.journalOf(p, g.Tenure); j != nil {
		c.own.Release(&g)
		j.change(func() { j.parked[t] = append(j.parked[t], id) })
		return
	}
	c.takeOver(p, g, func(err error) {
		if err != nil {
			c.timers.set(id, timerRing, ringWait)
		} else {
			c.wake(id, timerRing)
		}
	})
}

// opTakeOver is a probe of a journal. Its reply is 1 and the entries, or empty if there is no record.
var opTakeOver = &op.Op{Name: "take-over", Write: true, Run: func(c *op.Call) {
	if c.Exists {
		c.Out = append(append(c.Out, 1), c.Value...)
	}
}}

// takeOver gets the lead and a term, reads the journal from a majority, and carries it. It takes the grant,
// which may be zero. then must not block.
func (c *Coordinator) takeOver(p ring.Partition, g owner.Grant, then func(error)) {
	v := c.view.Load()
	s := &v.states[p].journal
	c.journals.mu.Lock()
	s.opening = append(s.opening, then)
	isFirst := len(s.opening) == 1
	c.journals.mu.Unlock()
	if !isFirst {
		c.own.Release(&g)
		return
	}
	w := c.getWrite(v, v.journalKey(p), opTakeOver, nil, journalLevels)
	w.role, w.grant, w.began = forBranch, g, time.Now()
	w.deadline, w.then = w.began.Add(c.journalTimeout()), (*writeOp).tookOver
	w.Keep()
	if err := w.becomeStrict(false); err != nil {
		w.enter(w.end(err))
		return
	}
	w.enter(writeApplying)
}

// journalTimeout bounds the wait for one request of a journal.
func (c *Coordinator) journalTimeout() time.Duration {
	return time.Duration(c.writeTimeout.Load()) + roundTrips*c.view.Load().roundTrip()
}

// tookOver ends takeOver.
func (w *writeOp) tookOver(err error) {
	c, s := w.c, &w.v.states[w.part].journal
	if err == nil && w.v.journalOf(w.part, w.grant.Tenure) == nil {
		err = w.openJournal(w.call.Out)
	}
	c.journals.mu.Lock()
	waiting := s.opening
	s.opening = nil
	c.journals.mu.Unlock()
	for _, then := range waiting {
		then(err)
	}
}

// openJournal opens the journal that opTakeOver has read, and begins to finish its runs.
func (w *writeOp) openJournal(reply []byte) error {
	c, s := w.c, &w.v.states[w.part].journal
	entries, err := journal.Decode(bytes.Clone(reply[min(len(reply), 1):]))
	if err != nil {
		return storeError(err)
	}
	if before := s.open.Load(); before != nil {
		before.close()
	}
	j := &openJournal{c: c, part: w.part, key: w.v.journalKey(w.part), tenure: w.grant.Tenure}
	j.parked, j.busy = make(map[ring.Token][]uint64), make(map[journal.ID]time.Time)
	j.exists.Store(len(reply) > 0)
	j.change(func() {
		for _, e := range entries {
			if !c.keeps(term.Inherit) {
				e.Keys = nil
			}
			j.book.Add(e, true)
		}
		j.count()
		s.open.Store(j)
	})
	for _, e := range entries {
		c.finishLater(e.Run)
	}
	return nil
}
