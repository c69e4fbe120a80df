package coordinator

import (
	"context"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
)

// GiveLead answers a request of another node for leads. Together with what a quorum holds, the unfinished
// writes are all that the other node has to see. After an error it has to ask again.
func (c *Coordinator) GiveLead(to ring.NodeID, r *owner.Request) (answers []owner.Answer, unfinished []replicate.UnfinishedWrite, err error) {
	c.node.Expect(c.node.PeerOf(to))
	answers = c.node.Step(owner.Event{Kind: owner.Asked, Node: to, Request: r, Travel: c.node.Travel()}).Answers
	given, v := make(map[ring.Partition]bool), c.node.View()
	for i, p := range r.Partitions {
		if v != nil && answers[i] != owner.Later {
			given[v.Ring.Enclosing(owner.PartitionOf(p))] = true
		}
	}
	if unfinished, err = c.replicas.HandOver(given, r.Stamp); err != nil {
		return nil, nil, err
	}
	return answers, unfinished, nil
}

// StopLeading gives up all leads for good, and waits until the writes and transactions that have begun are
// over. It must be called before the node tells others that it stops.
func (c *Coordinator) StopLeading(ctx context.Context) error {
	c.node.Leave()
	for ; ctx.Err() == nil; time.Sleep(inflight.Tick) {
		leads := c.node.Owner.HasHolds() || c.node.LeadsAny()
		if !leads && !c.txns.HasOpen() && !c.replicas.IsReplicating() {
			return nil
		}
	}
	return ctx.Err()
}
