package handoff

import "kvstore/cluster/ring"

// Abandon treats all hints for an absent member as too old, until PeerUp. Those beside a local copy are
// dropped, and foreign records go to the other replicas.
func (h *Handoff) Abandon(id ring.NodeID) {
	if _, wasAbandoned := h.abandoned.Swap(id, true); !wasAbandoned {
		h.Wake()
	}
}

// PeerUp notes a new connection to a member.
func (h *Handoff) PeerUp(id ring.NodeID) {
	h.abandoned.Delete(id)
	h.Wake()
}

func (h *Handoff) isAbandoned(id ring.NodeID) bool {
	_, found := h.abandoned.Load(id)
	return found
}
