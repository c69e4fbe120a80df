package nodestate

import (
	"time"

	"kvstore/cluster/coordinator/hot"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// CountRead counts a client's read, and samples its key.
func (n *Node) CountRead(r *op.Request, t ring.Token, p ring.Partition) {
	if count := n.Metrics.Reads.Add(1); n.hot.Reads.Due(count) {
		n.hot.Reads.Sample(count, t, p, r.DB, r.Key)
	}
}

// CountWrite counts a client's write, and samples its key.
func (n *Node) CountWrite(r *op.Request, t ring.Token, p ring.Partition) {
	if count := n.Metrics.Writes.Add(1); n.hot.Writes.Due(count) {
		n.hot.Writes.Sample(count, t, p, r.DB, r.Key)
	}
}

// IsHot reports whether the reads of a key are spread over its replicas.
func (n *Node) IsHot(t ring.Token) bool { return n.hot.Hot(t) }

// Hot returns the keys that this node's clients ask for most.
func (n *Node) Hot(now time.Time) *hot.Report {
	return n.hot.Report(now, n.Metrics.Reads.Load(), n.Metrics.Writes.Load())
}

// TickHot finds out anew which keys are hot. It is to be called a few times a second.
func (n *Node) TickHot(now time.Time) {
	n.hot.Tick(now, n.Metrics.Reads.Load(), n.Metrics.Writes.Load())
}

// HotKeys returns of how many keys this node spreads the reads over the replicas.
func (n *Node) HotKeys() int { return n.hot.HotKeys() }
