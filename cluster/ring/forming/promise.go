package forming

import (
	"slices"

	"kvstore/cluster/ring"
)

// Promise is the promise of a node that has never been in a cluster. The zero Promise means none.
type Promise struct {
	// Cluster is the only cluster that the node may enter first.
	Cluster uint64
	// Founder is the node that may found the cluster; zero means that the cluster exists already.
	Founder ring.NodeID
}

// Admits reports whether a node that has never been in a cluster may enter the given one.
func (p Promise) Admits(cluster uint64) bool { return p.Cluster == 0 || p.Cluster == cluster }

// mayLeave reports whether the node self may promise another cluster. Void lists the clusters that
// can never be founded any more. A founder may always abandon its own cluster before it has founded
// it.
func (p Promise) mayLeave(self ring.NodeID, void []uint64) bool {
	return p.Founder == 0 || p.Founder == self || slices.Contains(void, p.Cluster)
}

// Vote answers a request to the node self, which has made the promise p and is in no cluster. The
// caller must store next on disk before it sends the answer.
func (p Promise) Vote(self ring.NodeID, r Request) (next Promise, a Answer) {
	if next = p; r.Cluster != 0 && p.Cluster != r.Cluster && p.mayLeave(self, r.Void) {
		next = Promise{Cluster: r.Cluster, Founder: r.Founder}
	}
	return next, Answer{Promise: next}
}

// Follow returns the promise to enter an existing cluster. Ok is false if p does not allow that
// yet.
func (p Promise) Follow(self ring.NodeID, cluster uint64, void []uint64) (next Promise, ok bool) {
	if !p.Admits(cluster) && !p.mayLeave(self, void) {
		return p, false
	}
	return Promise{Cluster: cluster}, true
}
