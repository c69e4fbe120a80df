package pubsub

import (
	"time"

	"kvstore/cluster/ring"
)

// The clients of a silent node lose their turn, so a node with which others compete is probed. In a small cluster
// every node probes all others while any client waits, and so knows of a silence before an element comes. In a large
// one that would be most of an idle node's work. There a node probes only those that wait for the same keys, and only
// while these are written or a barrier stands. Silence then shows a second after the first element.

const (
	// fewPeers is the number of other nodes up to which all are probed.
	fewPeers = ring.FewMembers - 1
	// probeFor is how long after a write of a key its waiting nodes are probed. A probe without an answer is repeated anyway.
	probeFor = 2 * checkEvery
)

// probed returns a function that reports whether a node is probed now. The caller holds mu.
func (h *Hub) probed() func(*peer) bool {
	if len(h.topics[waiters]) == 0 || len(h.peers) <= fewPeers {
		all := len(h.topics[waiters]) > 0
		return func(*peer) bool { return all }
	}
	rivals, since := make(map[*peer]bool), time.Now().Add(-probeFor).UnixNano()
	for _, t := range h.topics[waiters] {
		if isContested := t.local.clients > 0 && t.written.Load() > since; isContested || len(t.barriers) > 0 {
			for _, r := range t.remote {
				rivals[r.peer] = true
			}
		}
	}
	return func(p *peer) bool { return rivals[p] }
}
