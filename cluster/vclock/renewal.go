package vclock

import (
	"cmp"
	"iter"
	"slices"
)

func (s *Sibling) isRenewal() bool { return s.Origin.Time != 0 }

// origin returns the event that has written the content of a sibling.
func (s *Sibling) origin() Dot { return cmp.Or(s.Origin, s.Dot) }

func (s *Sibling) lives(nowMillis int64) bool {
	return s.Kind == String && !s.Outdated && !Expired(s.Deadline, nowMillis)
}

// replaces reports whether a write with a client's context replaces a sibling: the client has seen its value.
func (c *Context) replaces(s *Sibling) bool {
	return c.Covers(s.Dot) || s.isRenewal() && c.Covers(s.Origin)
}

// Renew gives all values of a key another deadline; 0 removes it. o must show a string that is no counter.
func (r Rules) Renew(o *Object, dot Dot, deadline, nowMillis int64) (dropped int, err error) {
	if err := o.checkDot(dot, nil); err != nil {
		return 0, err
	}
	s := o.renewal(dot, deadline)
	isRival := func(t Sibling) bool { return s.leaves(&t) && t.lives(nowMillis) }
	if r.notesTimers(o) || slices.ContainsFunc(o.Siblings, isRival) {
		s.Timer = dot
	}
	r.notePast(o, &s, s.leaves)
	for i := range o.Siblings {
		if t := &o.Siblings[i]; isRival(*t) {
			t.Deadline, t.Timer = deadline, dot
		}
	}
	return r.addRenewal(o, s)
}

// Repeat is Renew for an event that changes nothing. deadline is the one that the key has.
func (r Rules) Repeat(o *Object, dot Dot, deadline int64) (dropped int, err error) {
	s := o.renewal(dot, deadline)
	s.Timer = r.timer(o, dot, false)
	r.notePast(o, &s, s.leaves)
	if isOpen := deadline == 0 && s.Timer == (Dot{}); isOpen && r.KeepsDeadlines && r.notesTimers(o) {
		s.endSeenTimers(o)
	}
	return r.addRenewal(o, s)
}

// renewal returns the next version of the string that o shows.
func (o *Object) renewal(dot Dot, deadline int64) Sibling {
	shown := &o.Siblings[0]
	if len(o.Siblings) > 1 {
		shown = o.read().base
	}
	next := Sibling{Dot: dot, Kind: String, Value: shown.Value, Deadline: deadline}
	if !shown.Outdated { // it has outlived its expiry at another node, and begins anew
		next.Origin = shown.origin()
	}
	return next
}

// leaves reports whether a sibling stays beside the renewal s.
func (s *Sibling) leaves(t *Sibling) bool { return !t.Outdated && t.origin() != s.Origin }

func (r Rules) addRenewal(o *Object, s Sibling) (dropped int, err error) {
	if len(o.Siblings) == 1 {
		return r.update(o, s.Dot, nil, s)
	}
	if err := cmp.Or(o.checkDot(s.Dot, nil), s.normalize()); err != nil {
		return 0, err
	}
	o.Siblings = append(slices.DeleteFunc(o.Siblings, func(t Sibling) bool { return !s.leaves(&t) }), s)
	return o.addEvent(s.Dot), nil
}

// UndoRenewal is Drop for a renewal, which has the only copy of its value. The key gets its former deadline back. It
// reports whether d is such an event.
func (o *Object) UndoRenewal(d Dot, former int64) bool {
	i, found := o.find(d)
	if !found || !o.Siblings[i].isRenewal() || o.Siblings[i].Outdated {
		return false
	}
	o.Siblings[i].Deadline = former
	return true
}

// RenewsSeen reports whether the sibling d is a renewal of a value that a context covers.
func (o *Object) RenewsSeen(d Dot, seen *Context) bool {
	i, found := o.find(d)
	return found && o.Siblings[i].isRenewal() && seen.Covers(o.Siblings[i].Origin)
}

// Rivals yields the living strings that a plain GET does not return, newest first and each once. shown is the sibling
// that it returns, or nil.
func (o *Object) Rivals(shown *Sibling, nowMillis int64) iter.Seq[*Sibling] {
	return func(yield func(*Sibling) bool) {
		for i := len(o.Siblings) - 1; i >= 0; i-- {
			s := &o.Siblings[i]
			isShown := shown != nil && shown.origin() == s.origin()
			isRepeated := s.isRenewal() && slices.ContainsFunc(o.Siblings[i+1:], func(t Sibling) bool { return t.Origin == s.Origin && t.lives(nowMillis) })
			if isRival := s.lives(nowMillis) && !isShown && !isRepeated; isRival && !yield(s) {
				return
			}
		}
	}
}

// markOutdated concludes the merge of a and b into o.
func (o *Object) markOutdated(a, b *Object) {
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.isRenewal() && (a.hasReplaced(s.Origin) || b.hasReplaced(s.Origin)) {
			s.Outdated = true
		}
	}
}

// hasReplaced reports whether o knows of a write that has replaced the value of an event.
func (o *Object) hasReplaced(origin Dot) bool {
	return o.Context.Covers(origin) && !slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.origin() == origin && !s.Outdated })
}

// isPrematureEnd reports whether s is the tombstone of an expired value that another node has renewed.
func (o *Object) isPrematureEnd(s *Sibling) bool {
	return s.Kind == Tombstone && s.isUpkeep() && slices.ContainsFunc(o.Siblings, func(t Sibling) bool { return t.isRenewal() && t.changed() > s.Since })
}

// newestOfType returns the sibling that decides between a string and a collection. It is the newest one, unless that
// only renews a string which an edit has replaced.
func (o *Object) newestOfType() *Sibling {
	for i := len(o.Siblings) - 1; i > 0 && o.Siblings[i].Outdated; i-- {
		if s := &o.Siblings[i-1]; s.Kind == Edit {
			return s
		}
	}
	return o.Newest()
}
