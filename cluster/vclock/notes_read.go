package vclock

import (
	"cmp"
	"slices"

	"kvstore/cluster/vclock/hlc"
)

// reading is what the siblings of a string or an element amount to, apart from the sum of its counters.
type reading struct {
	base   *Sibling // the value or tombstone that was written last, or nil
	counts bool     // there are counters
	expiry Expiry   // the deadline, and its timer if it has one
	// lapsed is a deadline that a writer has passed without knowing it, or zero. The siblings from before it have
	// expired, and the later ones form a new value.
	lapsed Expiry
}

// read returns the reading of an object with siblings.
func (o *Object) read() (r reading) {
	last := o.lastOfClients()
	r.expiry = last.expiry()
	// Any other value without a timer is a plain SET, which removes the deadline, or its writer makes no notes.
	if last.Timer != (Dot{}) || last.leavesDeadlineOpen() {
		r.expiry, r.lapsed = o.agreedExpiry(r.expiry)
	}
	for i := range o.Siblings {
		switch s := &o.Siblings[i]; {
		case s.Kind == Edit, r.hasLapsed(s), o.isPrematureEnd(s):
		case s.Kind == Counter:
			r.counts = true
		case r.base == nil || s.written() >= r.base.written():
			r.base = s
		}
	}
	return r
}

func (s *Sibling) expiry() Expiry { return Expiry{Dot: s.Timer, At: s.Deadline} }

// leavesDeadlineOpen reports whether an event has found no deadline, and has not asked to remove any. A string says
// so by ending the timers that it has seen; see Rules.Alter.
func (s *Sibling) leavesDeadlineOpen() bool {
	hasNone := s.Deadline == 0 && s.Timer == (Dot{})
	return hasNone && (s.Kind != String || len(s.past().Timers) > 0)
}

// agreedExpiry returns the latest deadline whose timer no sibling has replaced, or otherwise if there is none.
func (o *Object) agreedExpiry(otherwise Expiry) (agreed, lapsed Expiry) {
	longest, found := o.longestTimer(false)
	if !found {
		return otherwise, Expiry{}
	}
	for i := len(o.Siblings) - 1; i >= 0 && longest.At != 0 && o.Siblings[i].Time > longest.Floor(); i-- {
		if s := &o.Siblings[i]; s.isValue() && s.Timer != longest.Dot {
			return s.expiry(), longest
		}
	}
	return longest, Expiry{}
}

// longestTimer returns the latest deadline among the edits or the values whose timer no sibling has replaced.
func (o *Object) longestTimer(ofEdits bool) (longest Expiry, found bool) {
	for i := range o.Siblings {
		s := &o.Siblings[i]
		if s.Timer == (Dot{}) || (s.Kind == Edit) != ofEdits || o.hasReplacedTimer(s.Timer) {
			continue
		}
		if e := s.expiry(); !found || e.outlasts(longest) {
			longest, found = e, true
		}
	}
	return longest, found
}

// hasRivalTimers reports whether there are several timers that no sibling has replaced. An event keeps only one
// deadline, so it then has to set that anew. Else a timer that replaces the longest one would end the others too.
func (o *Object) hasRivalTimers() bool {
	var first Dot
	for i := range o.Siblings {
		if timer := o.Siblings[i].Timer; timer != (Dot{}) && timer != first && !o.hasReplacedTimer(timer) {
			if first != (Dot{}) {
				return true
			}
			first = timer
		}
	}
	return false
}

func (o *Object) hasReplacedTimer(timer Dot) bool {
	for i := range o.Siblings {
		s := &o.Siblings[i]
		covers := func(d Dot) bool { return d.Node == timer.Node && d.Time >= timer.Time }
		if s.Timer != timer && covers(s.Timer) || slices.ContainsFunc(s.past().Timers, covers) {
			return true
		}
	}
	return false
}

// outlasts orders deadlines. None is the latest.
func (e Expiry) outlasts(f Expiry) bool {
	return cmp.Or(cmp.Compare(uint64(e.At)-1, uint64(f.At)-1), e.Compare(f.Dot)) > 0
}

func (r *reading) hasLapsed(s *Sibling) bool { return r.lapsed.At != 0 && s.Time <= r.lapsed.Floor() }

func (s *Sibling) isValue() bool { return s.Kind == String || s.Kind == Counter }

// written returns the time at which a client has written the content of a string or a tombstone.
func (s *Sibling) written() hlc.Timestamp { return cmp.Or(s.Origin.Time, s.Since, s.Time) }

// count returns the sum of the whole increments that nothing has replaced or ended.
func (o *Object) count(r *reading) (total int128) {
	for i := range o.Siblings {
		s := &o.Siblings[i]
		if s.Kind != Counter || r.hasLapsed(s) {
			continue
		}
		spent := o.spentOf(s, r)
		total.add(s.Delta)
		total.add(^spent.Delta) // with the 1 its negative, which may not fit 64 bits
		total.add(1)
	}
	return total
}

// spentOf returns the part of a counter that something has replaced or ended.
func (o *Object) spentOf(s *Sibling, r *reading) (spent Sum) {
	consider := func(sums []Sum) {
		for _, sum := range sums {
			if s.continues(sum) && sum.Time > spent.Time {
				spent = sum
			}
		}
	}
	for j := range o.Siblings {
		t := &o.Siblings[j]
		if consider(t.past().Spent); r.hasLapsed(t) {
			consider(t.past().Expiring)
		}
	}
	return spent
}

// Counted returns the value from which the counters of an object with siblings count, or nil, and their sum.
func (o *Object) Counted() (base *Sibling, sum int64) {
	r := o.read()
	total := o.count(&r)
	return r.base, total.clamp()
}

// Front returns the kind and the deadline of what the siblings show. Without notes they are those of the newest
// sibling: replicas have stored counts of keys by that rule.
func (o *Object) Front() (kind Kind, deadline int64) {
	last := o.newestOfType()
	switch {
	case last == nil:
		return Tombstone, 0
	case len(o.Siblings) == 1, last.Kind == Edit, !o.HasNotes():
		return last.Kind, last.Deadline
	}
	switch r := o.read(); {
	case r.counts:
		return Counter, r.expiry.At
	case r.base.Kind == String:
		return String, r.expiry.At
	}
	return Tombstone, 0
}

// DeadlineOf returns the time at which a sibling ends, or 0. The parts of a counter with timers end together,
// and a string that has left its deadline open ends with the key.
func (o *Object) DeadlineOf(s *Sibling) int64 {
	if len(o.Siblings) > 1 && o.hasTimers() {
		if kind, deadline := o.Front(); kind == Counter || s.leavesDeadlineOpen() {
			return deadline
		}
	}
	return s.Deadline
}

func (o *Object) hasTimers() bool {
	for i := range o.Siblings {
		if o.Siblings[i].Timer != (Dot{}) {
			return true
		}
	}
	return false
}

// Expiry returns the deadline of the collection. That is Collection.Expiry, unless it is void or its event has not
// seen a later deadline.
func (o *Object) Expiry() Expiry {
	e := o.Collection.Expiry
	switch {
	case e.At == 0 && !e.Void, e.Time > o.NewestDot().Time: // the latter during an edit, which has seen all
		return e
	case e.Void:
		return o.keptExpiry()
	}
	if longest, found := o.longestTimer(true); found && longest.outlasts(e) {
		return longest
	}
	return e
}

// keptExpiry is Expiry if Collection.Expiry is void. The edits carry the deadline then. Without timers, that of the
// last edit holds.
func (o *Object) keptExpiry() Expiry {
	if longest, found := o.longestTimer(true); found {
		return longest
	}
	if longest, found := o.longestTimer(false); found && o.Collection.Summary.Counts[TypeChunks] > 0 {
		return longest // of the plain string that the chunks continue
	}
	for i := len(o.Siblings) - 1; i >= 0; i-- {
		s := &o.Siblings[i]
		if !o.leftElements(s) {
			continue
		}
		if s.Deadline != 0 && s.Timer == (Dot{}) {
			return Expiry{Dot: s.Dot, At: s.Deadline}
		}
		break
	}
	return o.Collection.Expiry
}
