package sim

import (
	"maps"
	"slices"
	"time"

	"kvstore/cluster/ring"
)

const (
	// refusedAfter is how long a dial takes if no process listens on the machine.
	refusedAfter = 5 * time.Millisecond
	// unansweredAfter is how long a dial takes that gets no answer; see
	// rpc.Options.HandshakeTimeout.
	unansweredAfter = 3 * time.Second
)

// probePeers makes a transport detect which of its peers do not answer. The caller holds mu.
func (n *Network) probePeers(t *Transport) {
	for _, id := range slices.Sorted(maps.Keys(t.peers)) {
		n.probe(t, id)
	}
}

// probe is probePeers for one node. The caller holds mu.
func (n *Network) probe(t *Transport, id ring.NodeID) {
	if !t.peers[id] || n.answers(t, id) {
		return
	}
	began, within := time.Now(), refusedAfter
	if n.transports[id] != nil {
		within = unansweredAfter
	}
	n.loop.after(within, func() {
		n.mu.Lock()
		away := !t.closed && t.peers[id] && n.paused[t.machine] == nil && !n.answers(t, id)
		n.mu.Unlock()
		if away {
			t.o.DialFailed(id, began)
		}
	})
}

// answers reports whether a process of the peer listens and can be reached. The caller holds mu.
func (n *Network) answers(t *Transport, id ring.NodeID) bool {
	other := n.transports[id]
	return other != nil && n.reaches(t, other)
}
