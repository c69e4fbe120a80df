package coordinator

import (
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// CountRead counts a client's read, and samples its key.
func (n *nodeState) CountRead(r *op.Request, t ring.Token, p ring.Partition) {
	if count := n.Metrics.Reads.Add(1); n.hot.Reads.Due(count) {
		n.hot.Reads.Sample(count, t, p, r.DB, r.Key)
	}
}

// CountWrite counts a client's write, and samples its key.
func (n *nodeState) CountWrite(r *op.Request, t ring.Token, p ring.Partition) {
	if count := n.Metrics.Writes.Add(1); n.hot.Writes.Due(count) {
		n.hot.Writes.Sample(count, t, p, r.DB, r.Key)
	}
}

// IsHot reports whether the reads of a key are spread over its replicas.
func (n *nodeState) IsHot(t ring.Token) bool { return n.hot.Hot(t) }
