package op

import (
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/cluster/vclock/hll"
)

// This file decides which unseen events a write of the whole key hides; see vclock.Object.Hide.

// Extend is Alter for a HyperLogLog that contains the present one. It joins with all concurrent ones.
func (c *Call) Extend(sketch []byte) {
	c.Alter(sketch)
	c.extends = c.Exists
}

// hideReplaced comes before the event of an effect on a string.
func (c *Run) hideReplaced(rules vclock.Rules, o *vclock.Object, at hlc.Timestamp) {
	switch {
	case c.context != nil, c.extends:
	case c.effect == Puts:
		c.hide(rules, o, at, hll.Looks(c.newValue))
	case c.effect == Removes:
		c.hide(rules, o, at, false)
	case c.effect == Adds && !c.Exists:
		c.hide(rules, o, at, !rules.Distant)
	}
}

// hide comes before an event that replaces the whole object. joins says that the new value is cumulative.
func (c *Call) hide(rules vclock.Rules, o *vclock.Object, at hlc.Timestamp, joins bool) {
	if (joins || rules.MustHide(o)) && c.mayMissEvents() {
		o.Hide(min(c.hiddenBefore(rules, o, at), at))
	}
}

func (c *Call) mayMissEvents() bool {
	w, ok := c.opener.(collection.Writer)
	return ok && w.Situation().Unsettled
}

// hiddenBefore returns the time at which the key has lost, or now loses, what older events could repeat.
func (c *Call) hiddenBefore(rules vclock.Rules, o *vclock.Object, at hlc.Timestamp) hlc.Timestamp {
	last := o.Newest()
	switch {
	case last == nil:
		return 0
	case c.Exists && rules.MustHide(o):
		return at
	case vclock.Expired(last.Deadline, c.Now):
		return max(last.Time, hlc.FromMillis(last.Deadline))
	case c.effect == Removes: // of a hash whose fields have expired, which ends no other field
		return 0
	}
	return last.Time
}
