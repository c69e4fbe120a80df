package pubsub

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Two living nodes without a connection send their streams through a third one: a detour. A node with subscribers knocks
// by way of one third node after the other. Whoever gets a notice by a detour answers by the same one. A detour ends
// with a connection, or when it has been silent for too long.

const (
	// detourSilence ends a detour. After the same silence package rpc closes a connection.
	detourSilence = 2 * time.Second
	// detourHead is the size of what precedes the body of a notice on a detour: the far node (8) ‖ the notice (1).
	detourHead = 8 + 1
)

// transmit sends a message to a node, by way of a third one unless that is 0.
func (h *Hub) transmit(to, via ring.NodeID, m *wire.Message) error {
	if via == 0 {
		return h.o.Send(to, m)
	}
	return h.o.Send(via, wrap(noticePassOn, to, m.Method, m.ID, m.Body))
}

func wrap(outer notice, far ring.NodeID, inner uint8, offset uint64, body []byte) *wire.Message {
	head := binary.LittleEndian.AppendUint64(make([]byte, 0, detourHead+len(body)), uint64(far))
	return &wire.Message{Kind: wire.Notice, Method: uint8(outer), ID: offset, Body: append(append(head, inner), body...)}
}

// receiveWrapped takes noticePassOn and noticePassed.
func (h *Hub) receiveWrapped(from ring.NodeID, m *wire.Message) {
	if len(m.Body) < detourHead {
		return
	}
	far, inner, body := ring.NodeID(binary.LittleEndian.Uint64(m.Body)), m.Body[8], m.Body[detourHead:]
	if notice(m.Method) == noticePassOn {
		_ = h.o.Send(far, wrap(noticePassed, from, inner, m.ID, body)) // the ends notice a gap or silence
		return
	}
	p := h.peer(far)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.connected {
		h.connect(p, from)
	}
	h.receive(p, notice(inner), m.ID, body)
}

// checkDetours ends the silent detours and looks for missing ones. It reports whether it has sent anything.
func (h *Hub) checkDetours() (sent bool) {
	h.mu.RLock()
	peers, isWanted := maps.Clone(h.peers), h.subscribed > 0
	h.mu.RUnlock()
	var thirds []ring.NodeID
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		switch isConnected, isDirect := h.checkWay(peers[id]); {
		case !isConnected:
			delete(peers, id)
		case isDirect:
			thirds = append(thirds, id)
		}
	}
	if !isWanted || len(thirds) == 0 {
		return false
	}
	h.knocks++
	for _, id := range h.o.Living() {
		if id != h.o.Self && peers[id] == nil {
			_ = h.transmit(id, thirds[h.knocks%len(thirds)], &wire.Message{Method: uint8(noticeAck)})
			sent = true
		}
	}
	return sent
}

// checkWay ends the detour to a node if it is silent.
func (h *Hub) checkWay(p *peer) (isConnected, isDirect bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isDirect = p.out.third() == 0; p.connected && !isDirect && p.out.silence() >= detourSilence {
		h.disconnect(p)
	}
	return p.connected, isDirect
}

// third returns the node through which the stream goes, or 0.
func (s *stream) third() ring.NodeID { return ring.NodeID(s.via.Load()) }

// silence returns how long an answer has been due.
func (s *stream) silence() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.acked == s.probed {
		return 0
	}
	return time.Since(s.asked)
}
