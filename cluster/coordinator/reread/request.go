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

// programOf returns the program of a request. A request gains by a reread in two cases:
//
//   - Its keys have several first replicas. At one of them a transaction is faster.
//   - A key has a long string or document, which a transaction or a write would read whole at each replica.
func (c *Coordinator) programOf(v *quorum.View, req *op.Request) (p program, gains bool) {
	if p.programs = c.writes.Programs(); req.Op != op.Transaction {
		p.programs = (*declinedWrite)(req)
	}
	if p.programs == nil || req.After != nil || req.Rerun != nil {
		return p, false
	}
	var first ring.Token
	firstAt := func(t ring.Token) ring.NodeID { return v.Firsts[v.Ring.PartitionOf(t)] }
	keys, isSpread, isLong := 0, false, false
	open, readOnly := p.programs.Keys(req.Args, func(db uint8, name []byte) {
		if isSpread || isLong {
			return
		}
		k := replica.Key{Token: ring.TokenOf(db, name), DB: db, Name: name}
		if keys++; keys == 1 {
			first = k.Token
		}
		isSpread = firstAt(k.Token) != firstAt(first)
		isLong = keys <= maxPeeks && c.node.Options.Replica.HasOutline(k)
	})
	p.args, p.isOpen = req.Args, open
	p.levels, _ = c.node.LevelsAndTimeout(req.Effective, false)
	if readOnly {
		return p, isSpread || isLong
	}
	return p, isLong && p.levels.W.IsMajority(v.Ring.EffectiveN()) // at any other level it would read more than W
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
