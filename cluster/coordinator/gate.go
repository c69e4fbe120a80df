package coordinator

import "kvstore/cluster/op"

// Gate decides which protocol versions the cluster may use; see package release.
type Gate interface {
	// Allows returns ErrOldMember while a member may speak an older version. It must not block.
	Allows(protocol uint16) error
}

// passGate returns ErrOldMember if a member does not know an operation.
func (c *Coordinator) passGate(op *op.Op) error {
	if op.Protocol == 0 || c.o.Gate == nil {
		return nil
	}
	return c.o.Gate.Allows(op.Protocol)
}
