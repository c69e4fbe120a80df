package coordinator

import (
	"fmt"

	"kvstore/cluster/op"
)

var errMayBeRemoved = fmt.Errorf("%w: this node is cut off, and may have been removed after cluster.remove_after", op.ErrNoQuorum)

// needsMembership reports whether a request is correct only if this node is still a member. A
// majority of the replicas includes a node that would refuse a removed one; fewer may not.
func (c *Coordinator) needsMembership(v *view, r *op.Request) bool {
	l, n := r.Effective.Or(c.node.Defaults()), v.Ring.N
	return l.R.Count(n, 1) <= n/2 || r.Op.Write && l.W.Count(n, 1) <= n/2
}
