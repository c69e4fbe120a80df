package coordinator

import "kvstore/cluster/op"

// SetStrictPrefixes names the keys whose requests are always strict.
func (n *nodeState) SetStrictPrefixes(ps op.Prefixes) {
	if len(ps) == 0 {
		n.prefixes.Store(nil)
	} else {
		n.prefixes.Store(&ps)
	}
}

// HasStrictPrefixes reports whether any keys are always strict.
func (n *nodeState) HasStrictPrefixes() bool { return n.prefixes.Load() != nil }

// HasStrictPrefix reports whether a key is always strict.
func (n *nodeState) HasStrictPrefix(key []byte) bool {
	ps := n.prefixes.Load()
	return ps != nil && ps.Match(key)
}

// LevelsFor returns the levels at which a request on a key runs. For a key with a strict prefix that is strict
// mode, and at least a majority.
func (n *nodeState) LevelsFor(key []byte, asked op.Levels) op.Levels {
	v := n.View()
	if v == nil || !n.HasStrictPrefix(key) {
		return asked
	}
	replicas := v.Ring.EffectiveN()
	raised := raise(asked.Or(n.Defaults()), replicas)
	if raised.Timeout = asked.Timeout; !raised.R.IsMajority(replicas) {
		raised.R = op.Quorum
	}
	return raised
}

// raiseForPrefixes makes a request strict if its key is, or any key that its program declares.
func (c *Coordinator) raiseForPrefixes(r *op.Request) {
	r.Effective = c.node.LevelsFor(r.Key, r.Effective)
	if programs := c.writes.Programs(); programs != nil && (r.Op == op.Transaction || r.Op == op.Snapshot) {
		programs.Keys(r.Args, func(_ uint8, key []byte) { r.Effective = c.node.LevelsFor(key, r.Effective) })
	}
}

// obeyPrefix makes a key strict that a program has not declared.
func (k *workingCopy) obeyPrefix() error {
	b := k.p.b
	if k.strict || b.anyCopy || !b.c.node.HasStrictPrefix(k.key.Name) {
		return nil
	}
	k.strict = true
	return k.p.rep.BecomeStrict(true)
}
