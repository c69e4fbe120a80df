package pubsub

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
)

// The outbox ends with its process. While a stream is interrupted, the outbox may be the only place of messages that
// the other node will ask for. That is a debt. The node keeps a list of its debts on disk, and the next process tells
// the other node, which closes its subscribers. A process that ends while its streams flow has no debt, so an
// ordinary restart closes nobody.

// debt is what a stream knows of its debts. stream.mu guards it.
type debt struct {
	upTo      uint64 // the last message that was published during an interruption
	inherited uint64 // the other node's process to which an earlier process has owed messages, or 0
}

// creditor returns the other node's process that may lack messages if this one ends now, or 0. The caller holds mu.
func (s *stream) creditor() uint64 {
	isFlowing := s.state == streamOpen && !s.silent.Load()
	if !isFlowing {
		s.debt.upTo = s.hub.outbox.last.Load()
	} else if s.acked >= s.begun {
		s.debt.inherited = 0 // the beginning has told it
	}
	if s.feed.taken < s.debt.upTo && s.intake.process != 0 {
		return s.intake.process
	}
	return s.debt.inherited
}

// Debts returns the argument of Options.Debts for the next process:
//
//	for each node, in the order of the IDs: its ID (uvarint) ‖ its process (uvarint)
func (h *Hub) Debts() []byte {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.listDebts()
}

// listDebts is Debts for a caller that holds mu.
func (h *Hub) listDebts() (list []byte) {
	var creditors map[ring.NodeID]uint64
	for id, p := range h.peers {
		p.out.mu.Lock()
		process := p.out.creditor()
		p.out.mu.Unlock()
		if process == 0 || p.hasLeft {
			continue
		}
		if creditors == nil {
			creditors = map[ring.NodeID]uint64{}
		}
		creditors[id] = process
	}
	for _, id := range slices.Sorted(maps.Keys(creditors)) {
		list = binary.AppendUvarint(binary.AppendUvarint(list, uint64(id)), creditors[id])
	}
	return list
}

// inheritDebts takes Options.Debts.
func (h *Hub) inheritDebts() {
	h.debts = string(h.o.Debts)
	for r := codec.NewReader(h.o.Debts); r.More(); {
		if id, process := ring.NodeID(r.Uvarint()), r.Uvarint(); !r.Failed() {
			h.addPeer(id).out.debt.inherited = process
		}
	}
}

// checkDebts reports a change of the debts. The caller holds mu.
func (h *Hub) checkDebts() {
	if list := h.listDebts(); string(list) != h.debts && h.o.DebtsChanged != nil {
		h.debts = string(list)
		h.o.DebtsChanged()
	}
}

// AwaitTaken waits until the nodes that answer have all messages, so that Debts is final. It waits only if some
// are on their way.
func (h *Hub) AwaitTaken(atMost time.Duration) {
	h.mu.RLock()
	isOnItsWay := false
	for _, p := range h.peers {
		p.out.mu.Lock()
		isOnItsWay = isOnItsWay || p.out.acked < p.out.published
		p.out.mu.Unlock()
	}
	h.mu.RUnlock()
	if !isOnItsWay {
		return
	}
	taken := make(chan struct{})
	h.Sync(func() { close(taken) })
	h.o.EndTurn()
	select {
	case <-taken:
	case <-time.After(atMost):
	}
}
