package reads

import (
	"slices"

	"kvstore/cluster/replica"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/types/stream"
	"kvstore/cluster/vclock"
)

// checkStream returns replica.ErrGap for a write of a large stream that has overtaken earlier ones on its way from
// another data centre. Those may be hints there, so reading a quorum here would not find them. XREAD would pass
// them for good.
func (t *mergeTask) checkStream(s *replica.Scratch) error {
	held, sent := &s.Object, &s.Other
	isPart := sent.Paged() && hasStream(sent)
	if !t.isShipped || !isPart || held.Outlives() {
		return nil
	}
	r := t.c.node.Options.Replica
	horizon, writer := r.Collected(t.key.Token), sent.NewestDot().Node
	leavesGap := slices.ContainsFunc(sent.Context.Entries, func(d vclock.Dot) bool {
		return d.Node != writer && d.Time > horizon && !held.Context.Covers(d) // of an earlier primary
	})
	err := collection.Try(func() {
		c := r.Collection(s, t.key, held, nil)
		c.Select(vclock.TypeStream, hasStream(held))
		leavesGap = leavesGap || stream.Open(c).LeavesGap(sent.Collection.Elements, horizon)
	})
	if err == nil && leavesGap {
		return replica.ErrGap
	}
	return err
}

func hasStream(o *vclock.Object) bool { return o.Collection.Summary.Counts[vclock.TypeStream] > 0 }
