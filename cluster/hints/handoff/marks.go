package handoff

import "kvstore/cluster/ring"

// noteDropped marks the partition of a hint that was dropped. It may be called under a key's lock.
func (h *Handoff) noteDropped(id ring.NodeID, t ring.Token) {
	if h.o.Dropped != nil {
		h.o.Dropped(id, t)
	}
	r := h.o.Ring()
	if r == nil || h.isAbandoned(id) { // its return has the replicas compared
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropped++
	h.marked[r.PartitionOf(t)] = true
}

// logDropped logs that hints were dropped.
func (h *Handoff) logDropped() {
	h.mu.Lock()
	dropped, marked := h.dropped, len(h.marked)
	h.dropped = 0
	h.mu.Unlock()
	if dropped > 0 {
		h.o.Logger.Warn().Uint64("hints", dropped).Int("partitions", marked).
			Msg("hints were dropped, for their number, their age or a damaged copy: replicas are compared instead")
	}
}

// Mark marks a partition of which this node has refused an object, or could keep no hint.
func (h *Handoff) Mark(p ring.Partition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.marked[p] = true
}

// MarkShared marks the partitions that this node and another one replicate. Writes may have been on
// their way when the connection broke.
func (h *Handoff) MarkShared(id ring.NodeID) {
	r := h.o.Ring()
	if r == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for p := range ring.Partition(r.Q) {
		if r.Holds(p, id) && r.Holds(p, h.o.Self) {
			h.marked[p] = true
		}
	}
}

// TakeMarked returns each marked partition once. A replica of it may lack writes although no hint
// says so, and only a comparison finds them.
func (h *Handoff) TakeMarked() (ps []ring.Partition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for p := range h.marked {
		ps = append(ps, p)
	}
	clear(h.marked)
	return ps
}

// WatchDisk marks all partitions of this node once its disk takes writes again. Writes that had
// their level without this node were refused here, and no node keeps a hint of them. refused is
// what the last call returned.
func (h *Handoff) WatchDisk(refused bool) (refuses bool) {
	refuses = h.o.Store.DB.WriteError() != nil
	if refused && !refuses {
		h.MarkShared(h.o.Self)
	}
	return refuses
}

// Damaged is called when damage may have cost hints, or brought back hints whose end is lost. The
// hints are counted again, and the replicas that the lost hints stood for are compared.
func (h *Handoff) Damaged() {
	if h.o.Forgot != nil {
		h.o.Forgot()
	}
	for _, id := range h.hints.Targets() {
		h.MarkShared(id)
	}
	for _, s := range h.hints.Stats() {
		h.hints.Undo(s.Target)
	}
	if r := h.o.Ring(); r != nil {
		for i := range r.Members {
			h.hints.Undo(r.Members[i].ID)
		}
	}
}
