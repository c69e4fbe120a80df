package replica

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// deadlines finds the keys that expire, without an index on disk and without memory for each key.
// A slot keeps only the keys that expire next. When these are used up, a scan of the slot finds
// the following ones.
type deadlines struct {
	// next is, by slot, a Unix millisecond before which nothing is to be done there.
	next   [ring.Slots]atomic.Int64
	slots  [ring.Slots]dueList
	since  expiry       // earlier deadlines are not followed
	looked atomic.Int64 // when ReportExpired has last begun
}

const (
	// minDue is how many keys a slot may always keep. A scan keeps more if they expire within
	// scanAhead, but at most maxDue. So a slot is rarely scanned more often than every scanAhead.
	minDue    = 32
	maxDue    = 16384
	scanAhead = 10 * time.Second
	// scanTurn is how many bytes scans read before the listed keys have their turn again, some tens of milliseconds.
	scanTurn = 4 << 20
)

// moment is the place of a key in the order of expiry.
type moment struct {
	at    expiry
	token ring.Token
}

func (m moment) compare(o moment) int {
	return cmp.Or(cmp.Compare(m.at, o.at), cmp.Compare(m.token, o.token))
}

// dueKey is a key that had a deadline when it was last seen.
type dueKey struct {
	moment
	db   uint8
	name string
}

// dueList has all keys of a slot that expire after reported and before bound. As far as it has room, it also
// has later keys that were written since the last scan. So those do not wait for the next one.
type dueList struct {
	mu              sync.Mutex // taken after the lock of a key; guards the rest
	keys            []dueKey   // sorted
	reported, bound moment
	ahead           map[moment]bool // the later keys that are reported already
}

func (l *dueList) find(m moment) (int, bool) {
	return slices.BinarySearchFunc(l.keys, m, func(k dueKey, m moment) int { return k.compare(m) })
}

// ends reports whether an expiry is a deadline.
func ends(e expiry) bool { return e != notKey && e != forever }

// owes reports whether a moment has passed, and is not reported yet.
func (l *dueList) owes(m moment, now int64) bool {
	_, listed := l.find(m)
	hasPassed := ends(m.at) && vclock.Expired(int64(m.at), now)
	return hasPassed && (listed || !l.isReported(m))
}

func (l *dueList) isReported(m moment) bool { return m.compare(l.reported) <= 0 || l.ahead[m] }

// add lists a key that was written, unless the list is full of earlier ones.
func (l *dueList) add(m moment, k Key) {
	i, _ := l.find(m)
	if room := max(len(l.keys), minDue); i < room || m.compare(l.bound) < 0 {
		l.keys = slices.Insert(l.keys, i, dueKey{m, k.DB, string(k.Name)})
		l.cut(room)
	}
}

// cut keeps the first n keys.
func (l *dueList) cut(n int) {
	if n < len(l.keys) {
		if l.keys[n].compare(l.bound) < 0 {
			l.bound = l.keys[n].moment
		}
		l.keys = slices.Delete(l.keys, n, len(l.keys))
	}
}

// trim sorts the keys and keeps those that a scan may keep.
func (l *dueList) trim(now expiry) {
	slices.SortFunc(l.keys, func(a, b dueKey) int { return a.compare(b.moment) })
	l.keys = slices.Compact(l.keys)
	soon, _ := l.find(moment{at: now + expiry(scanAhead.Milliseconds())})
	known, _ := l.find(l.bound)
	l.cut(min(max(soon, minDue), maxDue, known))
}

// edit runs fn on the list of a slot.
func (d *deadlines) edit(slot ring.Slot, fn func(l *dueList)) {
	l := &d.slots[slot]
	l.mu.Lock()
	defer l.mu.Unlock()
	fn(l)
	next := l.bound.at
	if len(l.keys) > 0 {
		next = min(next, l.keys[0].at)
	} else {
		l.keys = nil
	}
	d.next[slot].Store(int64(next))
}

// replace notes a new deadline of a key. It reports whether the old value had expired, and that is
// not reported yet. The caller holds the lock of the key.
func (d *deadlines) replace(k Key, before, after expiry) (expired bool) {
	if !ends(before) && !ends(after) {
		return false
	}
	now := time.Now().UnixMilli()
	d.edit(k.Token.Slot(), func(l *dueList) {
		old := moment{before, k.Token}
		expired = l.owes(old, now)
		if i, listed := l.find(old); listed {
			l.keys = slices.Delete(l.keys, i, i+1)
		}
		// Another replica has reported a value that arrives long after its deadline.
		recent := int64(after) > now-time.Second.Milliseconds()
		if ends(after) && recent {
			l.add(moment{after, k.Token}, k)
		}
	})
	return expired
}

// OwesExpiry reports whether the record in s has expired at a Unix millisecond, and Observer.Expired was
// not called for it yet. The caller holds the lock of the key.
func (r *Replica) OwesExpiry(s *Scratch, k Key, now int64) (owes bool) {
	if d := r.observed.deadlines.Load(); d != nil && ends(s.expiry) {
		d.edit(k.Token.Slot(), func(l *dueList) { owes = l.owes(moment{s.expiry, k.Token}, now) })
	}
	return owes
}

// ObserveDeadlines turns the calls of Observer.Expired on or off. While they are on, ReportExpired
// must be called several times a second. Only one goroutine may call ObserveDeadlines at a time.
func (r *Replica) ObserveDeadlines(on bool) {
	if !on {
		r.observed.deadlines.Store(nil)
		return
	}
	if r.observed.deadlines.Load() != nil {
		return
	}
	d, now := new(deadlines), moment{at: expiry(time.Now().UnixMilli())}
	d.since = now.at
	for i := range d.slots {
		d.slots[i].reported, d.slots[i].bound = now, now
		d.next[i].Store(math.MaxInt64)
	}
	r.observed.deadlines.Store(d)
	for slot := range ring.Slot(ring.Slots) {
		d.edit(slot, func(l *dueList) {
			if l.bound == now {
				l.bound.at = max(now.at, r.counts.firstDeadline(slot))
			}
		})
	}
}

// firstDeadline returns a time before which no living key of a slot expires.
func (c *counts) firstDeadline(slot ring.Slot) expiry {
	if done := c.complete.Load(); done != nil {
		select {
		case <-*done:
		default:
			return 0
		}
	}
	first := forever
	for db := range c.used() {
		if t := c.dbs[db].Load(); t != nil && t.existing(slot) != nil {
			e := t.existing(slot)
			e.mu.Lock()
			if len(e.rows) > 0 {
				first = min(first, expiry(e.rows[0].First-1)*1000)
			}
			e.mu.Unlock()
		}
	}
	return first
}

// Due is a key whose deadline has passed in the local copy.
type Due struct {
	Key       Key
	Deadline  int64
	Confirmed bool
	Stays     bool // it is not reported yet, and is due again in the next call
}

// dueBatch is how many keys are confirmed together.
const dueBatch = 1024

// Reporter takes the keys whose deadlines have passed.
type Reporter interface {
	// Waits reports whether a slot is left for a later call. No key in it has an earlier deadline.
	Waits(slot ring.Slot, deadline int64) bool
	// Confirm takes a batch of keys. It may block, and set Confirmed or Stays.
	Confirm([]Due)
	// Pace follows each advance of ReportedSpan. After false nothing more is reported.
	Pace() bool
}

// ReportExpired passes the keys whose deadlines have passed to a reporter, and then to Observer.Expired. It reads the
// disk. Keys that cannot be read are not reported. Only one goroutine may call it at a time.
func (r *Replica) ReportExpired(to Reporter) (err error) {
	d, now := r.observed.deadlines.Load(), expiry(time.Now().UnixMilli())
	if d == nil {
		return nil
	}
	slots, goesOn := r.reportListed(d, to, now)
	var due []Due
	read := 0
	for i := 0; goesOn && i < len(slots); i++ {
		if d.needsScan(slots[i], now) { // one scan at most, so that a slot with many keys does not hold up the others
			bytes, failure := r.scanDue(d, slots[i], now)
			due, read, err = d.appendDue(due, slots[i], now), read+bytes, cmp.Or(failure, err)
		}
		if read >= scanTurn {
			due, read = due[:0], 0 // they are still listed
			_, goesOn = r.reportListed(d, to, expiry(time.Now().UnixMilli()))
		} else if len(due) >= dueBatch {
			due, goesOn = due[:0], r.report(d, to, due)
		}
	}
	if goesOn && r.report(d, to, due) && len(slots) > 0 { // a scan that finds nothing advances the span too
		to.Pace()
	}
	return err
}

// reportListed reports the listed keys that have expired. It returns the slots that had work, and the last result of Pace.
func (r *Replica) reportListed(d *deadlines, to Reporter, now expiry) (slots []ring.Slot, goesOn bool) {
	d.rewind(now)
	d.looked.Store(int64(now))
	var due []Due
	for slot := range ring.Slot(ring.Slots) {
		if next := d.next[slot].Load(); next >= int64(now) || to.Waits(slot, next) {
			continue
		}
		if slots, due = append(slots, slot), d.appendDue(due, slot, now); len(due) >= dueBatch {
			if !r.report(d, to, due) {
				return slots, false
			}
			due = due[:0]
		}
	}
	return slots, r.report(d, to, due)
}

// report confirms keys and reports them, until Pace returns false.
func (r *Replica) report(d *deadlines, to Reporter, due []Due) (goesOn bool) {
	for batch := range slices.Chunk(due, dueBatch) {
		to.Confirm(batch)
		if r.reportDue(d, batch); !to.Pace() {
			return false
		}
	}
	return true
}

// needsScan reports whether a slot may have expired keys that are not listed, and has room for them.
func (d *deadlines) needsScan(slot ring.Slot, now expiry) (needs bool) {
	d.edit(slot, func(l *dueList) { needs = l.bound.at < now && len(l.keys) < maxDue/2 })
	return needs
}

// ReportedSpan returns the Unix milliseconds [from, to) in which ReportExpired has left no deadline of some slots.
func (r *Replica) ReportedSpan(first, last ring.Slot) (from, to int64) {
	d := r.observed.deadlines.Load()
	if d == nil {
		return 0, 0
	}
	to = d.looked.Load()
	for slot := int(first); slot <= int(last); slot++ {
		to = min(to, d.next[slot].Load())
	}
	return int64(d.since), to
}

// appendDue appends the listed keys of a slot that have expired. They stay listed.
func (d *deadlines) appendDue(due []Due, slot ring.Slot, now expiry) []Due {
	d.edit(slot, func(l *dueList) {
		n, _ := l.find(moment{at: now})
		for _, k := range l.keys[:n] {
			due = append(due, Due{Key: Key{Token: k.token, DB: k.db, Name: []byte(k.name)}, Deadline: int64(k.at)})
		}
	})
	return due
}

// reportDue takes keys off their lists and reports them.
func (r *Replica) reportDue(d *deadlines, due []Due) {
	s := r.borrow()
	defer r.giveBack(s)
	for _, k := range due {
		if k.Stays {
			continue
		}
		// The record decides: it may have been flushed, or replaced during a scan. A write after
		// this load takes the key off the list, and reports it.
		_, err := r.load(s, k.Key, true)
		st, m, listed := r.stripeOf(k.Key.Token), moment{expiry(k.Deadline), k.Key.Token}, false
		st.mu.Lock()
		d.edit(m.token.Slot(), func(l *dueList) { listed = l.take(m) })
		if listed && err == nil && s.expiry == m.at {
			r.observed.observer.Expired(k.Key, k.Confirmed)
		}
		st.mu.Unlock()
	}
}

// take notes a moment as reported, and reports whether it was listed.
func (l *dueList) take(m moment) bool {
	i, listed := l.find(m)
	if listed {
		copy(l.keys[1:], l.keys[:i]) // it is near the front
		l.keys[0], l.keys = dueKey{}, l.keys[1:]
		l.noteReported(m)
	}
	return listed
}

func (l *dueList) noteReported(m moment) {
	switch {
	case l.isReported(m):
	case m.compare(l.bound) < 0:
		l.reported = m
	case l.ahead == nil:
		l.ahead = map[moment]bool{m: true}
	default:
		l.ahead[m] = true
	}
}

// scanDue lists the keys of a slot that expire next. It returns the bytes that it has read.
func (r *Replica) scanDue(d *deadlines, slot ring.Slot, now expiry) (read int, err error) {
	found := dueList{bound: moment{at: forever}}
	// Writes during the scan add their keys themselves.
	d.edit(slot, func(l *dueList) {
		maps.DeleteFunc(l.ahead, func(m moment, _ bool) bool { return m.compare(l.reported) <= 0 })
		found.reported, found.ahead, l.bound = l.reported, maps.Clone(l.ahead), found.bound
	})
	q := scanOf(slot, tagDeadline)
	err = r.Heads(q, func(_ []byte, h *Head) bool {
		m := moment{h.expiry(), h.Key.Token}
		if !found.isReported(m) && m.compare(found.bound) < 0 {
			if found.keys = append(found.keys, dueKey{m, h.Key.DB, string(h.Key.Name)}); len(found.keys) == 2*maxDue {
				found.trim(now)
			}
		}
		return true
	})
	found.trim(now)
	d.edit(slot, func(l *dueList) {
		if found.bound.compare(l.bound) < 0 {
			l.bound = found.bound
		}
		l.keys = slices.Concat(found.keys, l.keys)
		l.trim(now)
	})
	if err != nil {
		err = fmt.Errorf("scan for expired keys: %w", err)
	}
	return q.Read, err
}
