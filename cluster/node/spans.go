package node

import (
	"context"

	"kvstore/cluster/coordinator/span"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// serveSpans answers call.Spans.
func (n *Node) serveSpans(context.Context, ring.NodeID, []byte) ([]byte, error) {
	own := n.coord.Spans()
	return own.Append(nil), nil
}

// Spanning returns how many recent transactions have keys in several of q partitions, and how many there were. It
// leaves out the members that do not answer in time.
func (n *Node) Spanning(ctx context.Context, q int) (spanning, all uint64) {
	counts := n.coord.Spans()
	if r := n.ring.Load(); r != nil {
		ctx, cancel := context.WithTimeout(ctx, reportWithin)
		defer cancel()
		for _, answer := range n.calls.AskOthers(ctx, r, call.Spans, nil)() {
			if theirs, ok := span.Decode(answer); ok {
				counts.Add(theirs)
			}
		}
	}
	return counts.Spanning(q)
}
