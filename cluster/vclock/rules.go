package vclock

import (
	"cmp"
	"slices"

	"kvstore/cluster/vclock/hlc"
)

// Rules says which Notes the events of a writer get. The zero Rules adds none to an object without notes, and so
// makes what every release can read. Its methods have the conditions and the results of Object.Update.
type Rules struct {
	// Sums makes an event note the sums of the counters that it replaces.
	Sums bool
	// Distant says that the key has writers in several data centres, so that concurrent events are common. Events
	// then note their timers, and hide no counters. It needs Sums.
	Distant bool
	// KeepsDeadlines lets only an event that asks for it remove the deadline of a concurrent one.
	KeepsDeadlines bool
	// Fractions lets counters add other numbers than whole ones. It needs Sums.
	Fractions bool
	// Horizon is a time up to which all replicas have seen all events. No counter continues a sum that was spent
	// by then, unless the object has that counter.
	Horizon hlc.Timestamp
}

// maxTimers bounds the replaced timers that an event notes, beside those of the siblings that stay. A timer that is
// forgotten too early can only prolong a value.
const maxTimers = 4

// Put is Update for a string, a tombstone or the first increment of a key. With sets, the deadline is a new one.
// Otherwise it is the one that the object has.
func (r Rules) Put(o *Object, dot Dot, ctx *Context, s Sibling, sets bool) (dropped int, err error) {
	s.Dot = dot
	if s.Kind == Counter && r.Sums {
		s.Since = dot.Time
	}
	if s.Deadline != 0 {
		s.Timer = r.timer(o, dot, sets)
	}
	r.notePast(o, &s, func(t *Sibling) bool { return ctx != nil && !ctx.replaces(t) })
	return r.update(o, dot, ctx, s)
}

// Alter is Put for a string whose command says nothing about deadlines. exists and deadline describe the key as
// the command has found it.
func (r Rules) Alter(o *Object, dot Dot, value []byte, exists bool, deadline int64) (dropped int, err error) {
	s := Sibling{Dot: dot, Kind: String, Value: value, Deadline: deadline}
	if deadline != 0 || !r.KeepsDeadlines || !r.notesTimers(o) {
		return r.Put(o, dot, nil, s, !exists)
	}
	if exists {
		s.Timer = r.timer(o, dot, false)
	}
	if r.notePast(o, &s, func(*Sibling) bool { return false }); s.Timer == (Dot{}) {
		s.endSeenTimers(o)
	}
	return r.update(o, dot, nil, s)
}

// endSeenTimers notes in the next event of o that all timers which it has seen have ended. A removal keeps no
// timers, so the context stands in for them.
func (s *Sibling) endSeenTimers(o *Object) {
	seen := Context{Entries: slices.Clone(o.Context.Entries)}
	seen.Add(s.Dot)
	p := s.past()
	p.Timers = dropOldest(seen.Entries, maxTimers, func(Dot) bool { return false }, Dot.Compare)
	s.setPast(p)
}

// NoDeadline returns the Collection.Expiry of an event that empties a collection or begins it anew.
func (r Rules) NoDeadline(dot Dot) Expiry { return Expiry{Dot: dot, Void: r.KeepsDeadlines} }

// Expire is Renew for an element. The event replaces all siblings by the value. With
// timers it is no newer than the write of that value: a concurrent SET or DEL holds.
func (r Rules) Expire(o *Object, dot Dot, value []byte, deadline int64) (dropped int, err error) {
	s := Sibling{Dot: dot, Kind: String, Value: value, Deadline: deadline}
	if s.Timer = r.timer(o, dot, true); s.Timer == dot && len(o.Siblings) > 0 {
		if base := o.read().base; base != nil {
			s.Since = base.written()
		}
	}
	r.notePast(o, &s, func(*Sibling) bool { return false })
	return r.update(o, dot, nil, s)
}

// Edit concludes the edits of a collection of a type. timer is the last event that has set or removed its deadline
// on purpose during these edits, or zero.
func (r Rules) Edit(o *Object, dot Dot, kind []byte, timer Dot) (dropped int, err error) {
	e := o.Expiry()
	s := Sibling{Dot: dot, Kind: Edit, Value: kind, Deadline: e.At}
	isKept := slices.ContainsFunc(o.Siblings, func(t Sibling) bool { return t.Timer == e.Dot })
	switch {
	case isKept && o.hasRivalTimers():
		s.Timer = dot
	case isKept, e.Dot == timer && r.notesTimers(o):
		s.Timer = e.Dot
	}
	r.notePast(o, &s, func(*Sibling) bool { return false })
	if e.Void && e.Dot != dot && r.notesTimers(o) {
		s.endSeenTimers(o)
	}
	return r.update(o, dot, nil, s)
}

// Increment adds delta to the increments of dot's node. They form one counter sibling, which only increments of
// this node and writes that have seen it replace. deadline and sets are as for Put.
//
// The first increment of an absent or expired key must be a Put of a Counter instead, because it replaces the old
// siblings.
func (r Rules) Increment(o *Object, dot Dot, delta, deadline int64, sets bool) (dropped int, err error) {
	return r.Add(o, dot, Sibling{Delta: delta, Deadline: deadline}, sets)
}

// Add is Increment by the Delta and the Value of step, with its deadline.
func (r Rules) Add(o *Object, dot Dot, step Sibling, sets bool) (dropped int, err error) {
	if err := o.checkDot(dot, nil); err != nil {
		return 0, err
	}
	s := Sibling{Dot: dot, Kind: Counter, Delta: step.Delta, Deadline: step.Deadline}
	if err := s.normalize(); err != nil {
		return 0, err
	}
	var seen reading
	if len(o.Siblings) > 1 && o.HasNotes() {
		seen, r.Sums = o.read(), true
	}
	if r.Sums = r.Sums || o.HasNotes(); r.Sums {
		s.Since = dot.Time
	}
	var own Dot
	s.Value = step.Value
	for i := range o.Siblings {
		if t := &o.Siblings[i]; t.Kind == Counter && t.Node == dot.Node && !seen.hasLapsed(t) {
			sum, ok := addInt64(t.Delta, step.Delta)
			if !ok {
				return 0, ErrOverflow
			}
			own, s.Delta, s.Since, s.Value = t.Dot, sum, t.Since, addFractions(t.Value, step.Value)
		}
	}
	if s.hasFraction() {
		s.Since = max(s.Since, beforeAll) // a sum from before there were notes needs some now
	}
	s.Timer = r.timer(o, dot, sets)
	stays := func(t *Sibling) bool { return t.Dot != own && !seen.hasLapsed(t) }
	r.notePast(o, &s, stays)
	kept := o.Siblings[:0]
	for i := range o.Siblings {
		if stays(&o.Siblings[i]) {
			kept = append(kept, o.Siblings[i])
		}
	}
	o.Siblings = append(kept, s)
	return o.addEvent(dot), nil
}

// notesTimers reports whether the next event has to. One that did not could not replace the timers of o.
func (r Rules) notesTimers(o *Object) bool { return r.Distant || o.hasTimers() }

// timer returns the timer of the next event of a string or an element.
func (r Rules) timer(o *Object, dot Dot, sets bool) Dot {
	switch {
	case !r.notesTimers(o):
		return Dot{}
	case sets, len(o.Siblings) == 0, o.hasRivalTimers():
		return dot
	}
	seen := o.read()
	if seen.lapsed.At != 0 && seen.expiry.At != 0 { // its timer was replaced, by one that is gone now
		return dot
	}
	return seen.expiry.Dot
}

// notePast gives the next event of o its Past. stays says which siblings it does not replace.
func (r Rules) notePast(o *Object, s *Sibling, stays func(*Sibling) bool) {
	var p Past
	if r.Sums && o.HasSums(s.Node) {
		p.Spent = r.spent(o, s, stays)
	}
	if s.Timer != (Dot{}) || s.Kind == Counter && o.hasTimers() {
		p.Timers = replacedTimers(o, s, stays)
	}
	if s.Kind == Counter && s.Timer != (Dot{}) && s.Deadline != 0 {
		for i := range o.Siblings {
			if t := &o.Siblings[i]; t.Kind == Counter && stays(t) {
				p.Expiring = withSums(p.Expiring, t.sum(s.Time))
			}
		}
	}
	s.setPast(p)
}

// spent returns the sums that the next event s has to note.
func (r Rules) spent(o *Object, s *Sibling, stays func(*Sibling) bool) (sums []Sum) {
	var seen reading
	if len(o.Siblings) > 1 && s.Kind == Counter {
		seen = o.read()
	}
	for i := range o.Siblings {
		t := &o.Siblings[i]
		if sums = withSums(sums, t.past().Spent...); seen.hasLapsed(t) {
			sums = withSums(sums, t.past().Expiring...)
		}
		if t.Node != s.Node && !stays(t) {
			sums = t.spend(sums, s.Time)
		}
	}
	isInUse := func(sum Sum) bool {
		return s.continues(sum) || slices.ContainsFunc(o.Siblings, func(t Sibling) bool { return t.continues(sum) && stays(&t) })
	}
	// The writer knows all counters of its own node.
	sums = slices.DeleteFunc(sums, func(sum Sum) bool { return (sum.Node == s.Node || sum.Seen <= r.Horizon) && !isInUse(sum) })
	return dropOldest(sums, MaxEntries, isInUse, func(a, b Sum) int { return cmp.Compare(a.Seen, b.Seen) })
}

// replacedTimers returns the timers that the next event s has to note.
func replacedTimers(o *Object, s *Sibling, stays func(*Sibling) bool) []Dot {
	var seen Context
	add := func(timer Dot) {
		if timer.Time != 0 && timer.Node != s.Timer.Node { // a timer replaces the earlier ones of its node
			seen.Add(timer)
		}
	}
	for i := range o.Siblings {
		add(o.Siblings[i].Timer)
		for _, timer := range o.Siblings[i].past().Timers {
			add(timer)
		}
	}
	isInUse := func(timer Dot) bool {
		return slices.ContainsFunc(o.Siblings, func(t Sibling) bool { return t.Timer.Node == timer.Node && stays(&t) })
	}
	return dropOldest(seen.Entries, maxTimers, isInUse, Dot.Compare)
}

// dropOldest drops the oldest items that are not in use, until at most limit of those are left.
func dropOldest[T comparable](list []T, limit int, isInUse func(T) bool, byAge func(a, b T) int) []T {
	if len(list) <= limit {
		return list
	}
	idle := slices.DeleteFunc(slices.Clone(list), isInUse)
	slices.SortStableFunc(idle, byAge)
	oldest := idle[:max(len(idle)-limit, 0)]
	return slices.DeleteFunc(list, func(item T) bool { return slices.Contains(oldest, item) })
}
