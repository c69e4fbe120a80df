package reread

import (
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// maxPeeks bounds the keys of a request that are checked for long values.
const maxPeeks = 4

// MayTake reports whether a write is worth a call of Submit.
func MayTake(req *op.Request) bool {
	if req.Op == op.Transaction {
		return req.OnlyReads
	}
	return req.Op.Declines != nil && req.Op.Declines(req.Args)
}

// programOf returns the program of a request, and whether it gains by a reread:
//
//   - A program that only reads does, unless it is a script whose keys are all at one other node. Each of its calls
//     would take a round trip from here.
//   - Any other one does if a key has a long string or document, which a write would read whole at each replica.
func (c *Coordinator) programOf(v *quorum.View, req *op.Request) (p program, gains bool) {
	if p.programs = c.writes.Programs(); req.Op != op.Transaction {
		p.programs = (*declinedWrite)(req)
	}
	if p.programs == nil || req.After != nil || req.Rerun != nil {
		return p, false
	}
	p.args = req.Args
	p.isOpen, p.readOnly = p.programs.Keys(req.Args, func(uint8, []byte) {})
	p.levels, _ = c.node.LevelsAndTimeout(req.Effective, false)
	if p.readOnly {
		first := ring.TokenOf(req.DB, req.Key)
		isAway := p.isOpen && req.Key != nil && v.Local[v.Ring.PartitionOf(first)] < 0
		return p, !isAway || p.isSpread(v, first)
	}
	return p, p.levels.W.IsMajority(v.Ring.EffectiveN()) && c.hasLongValue(p) // at any other level it would read more than W
}

// isSpread reports whether a declared key has another first replica than a token.
func (p program) isSpread(v *quorum.View, t ring.Token) (is bool) {
	p.programs.Keys(p.args, func(db uint8, name []byte) {
		is = is || v.Firsts[v.Ring.PartitionOf(ring.TokenOf(db, name))] != v.Firsts[v.Ring.PartitionOf(t)]
	})
	return is
}

// hasLongValue reports whether one of the first keys has an outline here.
func (c *Coordinator) hasLongValue(p program) (has bool) {
	keys := 0
	p.programs.Keys(p.args, func(db uint8, name []byte) {
		if keys++; keys <= maxPeeks && !has {
			has = c.node.Options.Replica.HasOutline(replica.Key{Token: ring.TokenOf(db, name), DB: db, Name: name})
		}
	})
	return has
}

// declinedWrite is a write as the program of a reread, which succeeds if the write has no effect; see op.Op.Declines.
type declinedWrite op.Request

// Keys implements op.Programs.
func (w *declinedWrite) Keys(_ [][]byte, fn func(db uint8, key []byte)) (open, readOnly bool) {
	fn(w.DB, w.Key)
	return false, false
}

// Run implements op.Programs.
func (w *declinedWrite) Run(tx op.Tx, _ op.Levels, args [][]byte, out []byte) []byte {
	steps := []op.Step{{Op: &op.Op{Run: w.Op.Run, Outline: true}, DB: w.DB, Proto: w.Proto, Key: w.Key, Args: args, Out: out}}
	_ = tx.Do(steps) // the run keeps its error
	return steps[0].Out
}
