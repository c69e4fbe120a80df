package handoff

import "kvstore/cluster/ring"

// Abandon treats all hints for an absent member as too old, until PeerUp. Those beside a local copy are
// dropped, and foreign records go to the other replicas.
func (h *Handoff) Abandon(id ring.NodeID) {
	if h.abandoned.Swap(uint64(id)) != uint64(id) {
		h.Wake()
	}
}

// PeerUp notes a new connection to a member.
func (h *Handoff) PeerUp(id ring.NodeID) {
	h.abandoned.CompareAndSwap(uint64(id), 0)
	h.Wake()
}

func (h *Handoff) isAbandoned(id ring.NodeID) bool { return h.abandoned.Load() == uint64(id) }
