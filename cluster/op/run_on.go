package op

import (
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// RunOn runs an operation on an object without a node, for tests and checks of syntax, and applies its
// effect to the object. The caller sets the arguments of the call. stamp returns rising dots.
func RunOn(op *Op, call *Call, o *vclock.Object, now int64, stamp func() vclock.Dot) error {
	return RunByRules(vclock.Rules{}, op, call, o, now, stamp)
}

// RunByRules is RunOn for an object that has other writers too.
func RunByRules(rules vclock.Rules, op *Op, call *Call, o *vclock.Object, now int64, stamp func() vclock.Dot) error {
	c := &Run{*call}
	defer func() { *call = c.Call }()
	c.opener = stamps{stamp, rules}
	c.Load(o, now, nil)
	before := o.Clone()
	err := c.Do(op)
	switch {
	case err != nil || c.effect == NoEffect:
		*o = *before
		return err
	case c.effect == Edits:
		var part vclock.Object
		c.copy.Seal()
		err = part.Decode(c.copy.AppendPart(nil))
		vclock.Merge(o, before, &part) // all elements stay in the object
	default:
		_, err = c.Apply(o, stamp())
	}
	if err == nil && c.IsUpkeep() {
		o.NoteUpkeep(before.Changed())
	}
	if *o = *o.Clone(); err == nil && op.After != nil {
		op.After(&c.Call)
	}
	return err
}

// stamps is the opener and the collection.Writer of RunOn.
type stamps struct {
	next  func() vclock.Dot
	rules vclock.Rules
}

func (s stamps) Rules() vclock.Rules { return s.rules }

func (s stamps) NextDot(hlc.Timestamp) (vclock.Dot, error) { return s.next(), nil }

func (s stamps) Alone() bool { return false }

func (s stamps) Situation() collection.Situation {
	return collection.Situation{Self: s.next().Node, First: true}
}

func (s stamps) Collection(o *vclock.Object) *collection.Copy {
	c := new(collection.Copy)
	c.Open(o, collection.Env{Writer: s})
	return c
}
