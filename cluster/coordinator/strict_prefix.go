package coordinator

import "kvstore/cluster/op"

// LevelsFor returns the levels at which a request on a key runs. For a key with a strict prefix that is strict
// mode, and at least a majority.
func (c *Coordinator) LevelsFor(key []byte, asked op.Levels) op.Levels {
	v := c.view.Load()
	if v == nil || !c.o.StrictPrefixes.Match(key) {
		return asked
	}
	raised := asked.Or(c.Defaults())
	for _, l := range []*op.Level{&raised.R, &raised.W} {
		if !l.IsMajority(v.ring.EffectiveN()) {
			*l = op.Quorum
		}
	}
	return op.Levels{R: raised.R, W: raised.W, Mode: op.Strict, Timeout: asked.Timeout}
}

// raiseForPrefixes makes a request strict if its key is, or any key that its program declares.
func (c *Coordinator) raiseForPrefixes(r *Request) {
	r.levels = c.LevelsFor(r.Key, r.levels)
	if programs := c.txns.programs.Load(); programs != nil && (r.Op == Transaction || r.Op == Snapshot) {
		(*programs).Keys(r.Args, func(_ uint8, key []byte) { r.levels = c.LevelsFor(key, r.levels) })
	}
}

// obeyPrefix makes a key strict that a program has not declared.
func (k *workingCopy) obeyPrefix() error {
	b := k.p.b
	if k.strict || b.anyCopy || !b.c.o.StrictPrefixes.Match(k.key.Name) {
		return nil
	}
	k.strict = true
	return k.p.becomeStrict(true)
}
