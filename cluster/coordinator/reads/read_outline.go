package reads

import "kvstore/cluster/vclock"

// ReadOmitted implements op.Outliner.
func (o *readOp) ReadOmitted(outline *vclock.Object, beforeEnd, n int) ([]byte, error) {
	return o.c.node.Options.Replica.ReadOmitted(o.key, outline, beforeEnd, n)
}
