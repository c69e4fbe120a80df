package vclock

import (
	"slices"

	"kvstore/cluster/vclock/hlc"
)

// Drop deletes the value with dot d before its writer repeats the event: the new event covers d,
// because the context still does. A counter stays, because its sibling is the sum of all increments
// of its node.
func (o *Object) Drop(d Dot) {
	if i, found := o.find(d); found && o.Siblings[i].Kind != Counter {
		o.Siblings = slices.Delete(o.Siblings, i, i+1)
	}
}

// Revive restores the values of before, which the writer of the dropped value had replaced, if o
// contains only counters now. Those nodes incremented on top of these values. Any other value has
// replaced them.
func (o *Object) Revive(before *Object) {
	if slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.Kind != Counter }) {
		return
	}
	for _, s := range before.Siblings {
		if i, found := o.find(s.Dot); !found {
			o.Siblings = slices.Insert(o.Siblings, i, s)
		}
	}
}

// Forget deletes the value with dot d as if o had never held it. So a replica that rightly holds
// the value keeps it in a merge with o. Forget therefore deletes everything about d's node from the
// context, unless o has another value of that node.
func (o *Object) Forget(d Dot) {
	i, found := o.find(d)
	if !found {
		return
	}
	o.Siblings = slices.Delete(o.Siblings, i, i+1)
	if !slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.Node == d.Node }) {
		o.Context.Entries = slices.DeleteFunc(o.Context.Entries, func(e Dot) bool { return e.Node == d.Node })
		o.Context.Dots = slices.DeleteFunc(o.Context.Dots, func(e Dot) bool { return e.Node == d.Node })
	}
}

// ForgetOld forgets all values from at or before upTo, except those for which keep returns true. A
// nil keep keeps none. A value beside another one of the same node stays, because the context would
// still claim that it was replaced. ForgetOld reports whether it forgot any value. It treats the
// deadline of a collection like a value.
func (o *Object) ForgetOld(upTo hlc.Timestamp, keep func(Dot) bool) (some bool) {
	if o.Term != 0 { // a strict object is one value
		if some = o.Time() <= upTo; some {
			o.Reset()
		}
		return some
	}
	if e := &o.Collection.Expiry; e.Time != 0 && e.Time <= upTo && (keep == nil || !keep(e.Dot)) {
		*e, some = Expiry{}, true
	}
	for _, sibling := range slices.Backward(o.Siblings) {
		d := sibling.Dot
		beside := func(s Sibling) bool { return s.Node == d.Node && s.Dot != d }
		if d.Time <= upTo && (keep == nil || !keep(d)) && !slices.ContainsFunc(o.Siblings, beside) {
			o.Forget(d)
			some = true
		}
	}
	return some
}

// Yield forgets the siblings from at or before upTo that a trusted object does not have, and such a
// deadline of a collection. Newer siblings do not protect older ones. Yield reports whether there
// were any.
func (o *Object) Yield(trusted *Object, upTo hlc.Timestamp) (some bool) {
	if e := &o.Collection.Expiry; e.Time != 0 && e.Time <= upTo && *e != trusted.Collection.Expiry {
		*e, some = Expiry{}, true
	}
	for i := len(o.Siblings) - 1; i >= 0; i-- {
		if s := &o.Siblings[i]; s.Time <= upTo && !trusted.Has(s.Dot) {
			o.Forget(s.Dot)
			some = true
		}
	}
	return some
}
