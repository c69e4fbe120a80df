package coordinator

import "kvstore/cluster/op"

// Protocols decides which protocol versions the cluster may use; see package release.
type Protocols interface {
	// Allows returns ErrOldMember while a member may speak an older version. It must not block.
	Allows(protocol uint16) error
}

// CheckProtocol returns ErrOldMember if a member does not know an operation.
func (n *nodeState) CheckProtocol(op *op.Op) error {
	if op.Protocol == 0 || n.Options.Protocols == nil {
		return nil
	}
	return n.Options.Protocols.Allows(op.Protocol)
}
