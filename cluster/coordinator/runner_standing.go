package coordinator

import "kvstore/cluster/types/collection"

// Standing implements collection.Writer.
func (r *runner) Standing() collection.Standing {
	c, v, partition := r.c, r.to.View, r.to.Partition
	sole, settled := r.call.Strict() || r.Alone(), v.Local[partition] >= 0 && !c.node.IsUnsettled(partition)
	return collection.Standing{
		Self:      c.node.Incarnation(v, partition),
		Sole:      sole,
		Filled:    v.Local[partition] >= 0 && c.node.Owner.Lacks(partition) == 0,
		First:     v.Local[partition] == 0 && settled,
		Unsettled: !sole && !settled,
	}
}
