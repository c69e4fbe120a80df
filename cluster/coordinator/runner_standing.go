package coordinator

import (
	"kvstore/cluster/types/collection"
)

// Standing implements collection.Writer.
func (r *runner) Standing() collection.Standing {
	c, v, part := r.to.c, r.to.v, r.to.part
	sole, settled := r.call.Strict() || r.Alone(), v.local[part] >= 0 && !c.isUnsettled(part)
	return collection.Standing{
		Self:      c.incarnation(v, part),
		Sole:      sole,
		Filled:    v.local[part] >= 0 && c.own.Lacks(part) == 0,
		First:     v.local[part] == 0 && settled,
		Unsettled: !sole && !settled,
	}
}
