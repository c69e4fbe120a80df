package coordinator

import (
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// A transaction is all or nothing only on strict keys, so one strict key makes the others strict too. Their
// records say that no client has asked for it, and a cache may evict them.

// raise returns levels in strict mode whose W is a majority of n replicas or more.
func raise(l op.Levels, n int) op.Levels {
	if l.Mode != op.Strict {
		l.Mode, l.Raised = op.Strict, true
	}
	if !l.W.IsMajority(n) {
		l.W, l.Raised = op.Quorum, true
	}
	return l
}

// isIncidental reports whether the version that follows held is incidental; see vclock.Strict.
func (r *runner) isIncidental(held *vclock.Object) bool {
	wasAsked := held.Term != 0 && !held.Incidental
	if wasAsked || !r.to.Levels.Raised {
		return false
	}
	return !r.c.node.HasStrictPrefix(r.to.Key.Name) && r.c.node.KnowsIncidental()
}

func (n *nodeState) KnowsIncidental() bool {
	return n.Options.Protocols == nil || n.Options.Protocols.Allows(vclock.IncidentalProtocol) == nil
}

// raisedBit in wire.Message.Mode is op.Levels.Raised.
const raisedBit = 0x80

// ModeOf returns wire.Message.Mode of a write.
func (n *nodeState) ModeOf(l op.Levels) uint8 {
	if l.Raised && n.KnowsIncidental() {
		return uint8(l.Mode) | raisedBit
	}
	return uint8(l.Mode)
}

// levelsOf returns the levels of a write that another node has sent.
func levelsOf(m *wire.Message) op.Levels {
	return op.Levels{R: op.Level(m.R), W: op.Level(m.W), Mode: op.Mode(m.Mode &^ raisedBit), Raised: m.Mode&raisedBit != 0, Timeout: m.Timeout}
}
