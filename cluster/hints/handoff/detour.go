package handoff

import (
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// findDetours looks for nodes of this data centre that reach the distant nodes which this one does not. Hints stay here
// until the distant node has answered, so the lag and the order of messages hold as on the direct way.
func (h *Handoff) findDetours() {
	r, targets := h.o.Ring(), h.hints.Targets()
	var wanted, thirds []ring.NodeID
	isCutOff := func(id ring.NodeID) bool { return h.isDistant(id) && !h.o.Calls.Connected(id) }
	if r != nil && slices.ContainsFunc(targets, isCutOff) {
		for i := range r.Members {
			if id := r.Members[i].ID; isCutOff(id) {
				wanted = append(wanted, id)
			} else if !h.isDistant(id) && h.o.Prompt(id) {
				thirds = append(thirds, id)
			}
		}
	}
	found := h.o.Calls.FindDetours(h.o.Work.Context(), wanted, thirds)
	h.detours.Store(&found)
}

// knownDetours returns what findDetours has last found.
func (h *Handoff) knownDetours() call.Detours {
	if d := h.detours.Load(); d != nil {
		return *d
	}
	return nil
}

// reaches reports whether a node answers promptly, or has a detour.
func (h *Handoff) reaches(id ring.NodeID) bool { return h.o.Prompt(id) || h.knownDetours()[id] != 0 }
