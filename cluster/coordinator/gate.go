package coordinator

import "kvstore/cluster/op"

// Gate knows the protocol versions of the members.
type Gate interface {
	// Allows returns ErrOldMember while a member speaks an older version. It must not block.
	Allows(protocol uint16) error
	// AllKnow reports whether every member is known to speak a version. Unlike for Allows, one that has not
	// been connected counts.
	AllKnow(protocol uint16) bool
}

// passGate returns ErrOldMember if a member does not know an operation.
func (c *Coordinator) passGate(op *op.Op) error {
	if op.Protocol == 0 || c.o.Gate == nil {
		return nil
	}
	return c.o.Gate.Allows(op.Protocol)
}

// allows reports whether all members speak a protocol version.
func (c *Coordinator) allows(protocol uint16) bool {
	return c.o.Gate == nil || c.o.Gate.Allows(protocol) == nil
}

// AllKnow serves op.Call.MayChunk.
func (r *runner) AllKnow(protocol uint16) bool {
	gate := r.to.c.o.Gate
	return gate == nil || gate.AllKnow(protocol)
}
