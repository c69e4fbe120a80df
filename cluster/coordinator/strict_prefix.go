package coordinator

import "kvstore/cluster/op"

// SetStrictPrefixes names the keys whose requests are always strict.
func (c *Coordinator) SetStrictPrefixes(ps op.Prefixes) {
	if len(ps) == 0 {
		c.prefixes.Store(nil)
	} else {
		c.prefixes.Store(&ps)
	}
}

// HasStrictPrefix reports whether a key is always strict.
func (c *Coordinator) HasStrictPrefix(key []byte) bool {
	ps := c.prefixes.Load()
	return ps != nil && ps.Match(key)
}

// LevelsFor returns the levels at which a request on a key runs. For a key with a strict prefix that is strict
// mode, and at least a majority.
func (c *Coordinator) LevelsFor(key []byte, asked op.Levels) op.Levels {
	v := c.view.Load()
	if v == nil || !c.HasStrictPrefix(key) {
		return asked
	}
	n := v.ring.EffectiveN()
	raised := raise(asked.Or(c.Defaults()), n)
	if raised.Timeout = asked.Timeout; !raised.R.IsMajority(n) {
		raised.R = op.Quorum
	}
	return raised
}

// raiseForPrefixes makes a request strict if its key is, or any key that its program declares.
func (c *Coordinator) raiseForPrefixes(r *op.Request) {
	r.Effective = c.LevelsFor(r.Key, r.Effective)
	if programs := c.txns.programs.Load(); programs != nil && (r.Op == op.Transaction || r.Op == op.Snapshot) {
		(*programs).Keys(r.Args, func(_ uint8, key []byte) { r.Effective = c.LevelsFor(key, r.Effective) })
	}
}

// obeyPrefix makes a key strict that a program has not declared.
func (k *workingCopy) obeyPrefix() error {
	b := k.p.b
	if k.strict || b.anyCopy || !b.c.HasStrictPrefix(k.key.Name) {
		return nil
	}
	k.strict = true
	return k.p.becomeStrict(true)
}
