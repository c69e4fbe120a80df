package coordinator

import (
	"kvstore/cluster/collection"
	"kvstore/cluster/owner"
)

// Standing implements collection.Writer.
func (r *runner) Standing() collection.Standing {
	c, v, part := r.to.c, r.to.v, r.to.part
	return collection.Standing{
		Self:   c.incarnation(v, part),
		Sole:   r.call.Strict() || r.Alone(),
		Filled: v.local[part] >= 0 && c.own.Lacks(part) == 0,
		First:  v.local[part] == 0 && c.own.Trust(part) >= owner.Settled,
	}
}
