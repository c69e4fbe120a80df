package pubsub

import (
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// peer is another node.
type peer struct {
	out       stream
	connected bool // directly or by a detour; changes under mu and Hub.mu
	hasLeft   bool // it is no member; guarded by Hub.mu
	known     bool // its whole interest has arrived; guarded by Hub.mu
	// awaited is since when that interest is missed. Hub.check may write it under the read lock.
	awaited time.Time

	mu        sync.Mutex // held while a notice of the node is processed; guards the rest
	expected  uint64     // the offset of its next message; 0 until its stream begins
	partial   []byte     // the parts of a long notice
	restarted time.Time  // when it was last asked to begin anew
	heard     hearing
	escrow    escrow
}

// peer returns a node, and adds it if necessary.
func (h *Hub) peer(id ring.NodeID) *peer {
	h.mu.RLock()
	p := h.peers[id]
	h.mu.RUnlock()
	if p != nil {
		return p
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.addPeer(id)
}

// addPeer is peer for a caller that holds mu.
func (h *Hub) addPeer(id ring.NodeID) *peer {
	if h.peers[id] == nil {
		h.peers[id] = &peer{out: stream{hub: h, to: id}, escrow: escrow{held: make(map[uint64][]byte)}}
	}
	return h.peers[id]
}

// PeerUp begins the streams with a node.
func (h *Hub) PeerUp(id ring.NodeID) {
	p := h.peer(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	h.connect(p, 0)
}

// connect begins the streams with a node, through a third one unless that is 0. The caller holds p.mu.
func (h *Hub) connect(p *peer, via ring.NodeID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p.out.close() // that of a detour
	p.out.via.Store(uint64(via))
	p.out.begin(true)
	p.connected, p.awaited = true, time.Now()
	h.meet(p)
	// The node's stream may have begun before this node noticed the end of the last connection.
	if p.expected == 0 {
		h.answer(p, noticeRestart, 0, nil)
	}
}

// PeerDown ends the streams with a node whose connection is lost.
func (h *Hub) PeerDown(id ring.NodeID) {
	p := h.peer(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	h.disconnect(p)
}

// disconnect reverses connect. The caller holds p.mu.
func (h *Hub) disconnect(p *peer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p.expected, p.partial = 0, nil
	p.connected, p.known = false, false
	p.escrow.lost = time.Now()
	p.out.close()
	h.forget(p, func(t *topic) bool { return t.kind.outlastsLoss() && !p.hasLeft })
	h.reportMissed(p)
}

// askAgain repeats the request for a node's stream, and reports whether it has. A node that has nothing to
// send does not probe, and would never learn that the request was lost. The caller holds mu.
func (h *Hub) askAgain(p *peer) bool {
	if !p.connected || p.known || time.Since(p.awaited) < silentAfter {
		return false
	}
	p.awaited = time.Now()
	h.answer(p, noticeRestart, 0, nil)
	return true
}

// answer sends a notice outside of the stream. If it is lost, the other node probes again.
func (h *Hub) answer(p *peer, what notice, offset uint64, body []byte) {
	_ = h.transmit(p.out.to, p.out.third(), &wire.Message{Kind: wire.Notice, Method: uint8(what), ID: offset, Body: body})
}

// Receive processes a wire.Notice.
func (h *Hub) Receive(from ring.NodeID, m *wire.Message) {
	if what := notice(m.Method); what == noticePassOn || what == noticePassed {
		h.receiveWrapped(from, m)
		return
	}
	p := h.peer(from)
	p.mu.Lock()
	defer p.mu.Unlock()
	h.receive(p, notice(m.Method), m.ID, m.Body)
}

// receive processes a message of a node. The caller holds p.mu.
func (h *Hub) receive(p *peer, what notice, offset uint64, body []byte) {
	switch {
	case what == noticeAck:
		if offset == 0 { // a knock
			return
		}
		r := codec.NewReader(body)
		if r.Uvarint(); p.out.acknowledged(offset, r.Uvarint()) {
			h.Flushed() // until now the node may not have reported its writes
		}
		h.mu.RLock()
		defer h.mu.RUnlock()
		p.out.advance()
		return
	case what == noticeRestart:
		h.mu.RLock()
		defer h.mu.RUnlock()
		p.out.begin(false)
		return
	case p.expected != 0 && p.heard.isOvertaken(what, offset, body):
		return
	case what == noticeBegin:
		p.expected, p.partial = offset, nil
		h.hearBeginning(p, offset, body)
	}
	if offset != p.expected || len(p.partial) > maxBehind {
		p.expected, p.partial = 0, nil
		if time.Since(p.restarted) >= checkEvery {
			p.restarted = time.Now()
			h.answer(p, noticeRestart, 0, nil)
		}
		return
	}
	p.expected += uint64(len(body)) + messageSize
	switch {
	case what == noticePart:
		p.partial = append(p.partial, body...)
	case p.partial != nil:
		h.process(p, what, append(p.partial, body...))
		p.partial = nil
	default:
		h.process(p, what, body)
	}
}

// process acts on the next notice of a node's stream. It ignores a malformed one.
func (h *Hub) process(p *peer, what notice, body []byte) {
	r := codec.NewReader(body)
	switch what {
	case noticeBegin:
		p.escrow.begin(r.Uvarint())
	case noticeDeposit:
		number := r.Uvarint()
		p.escrow.set(number, r.Rest())
	case noticeProbe:
		h.answer(p, noticeAck, p.expected, p.out.acknowledgement())
	case noticeSnapshot, noticeInterest:
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.learn(p, body, what == noticeSnapshot); what == noticeSnapshot {
			h.reportMissed(p)
			if p.known = true; h.Acquaintance() != Met {
				p.out.met = p.heard.process
			}
			h.meet(p)
		}
	case noticeReported:
		if h.o.Reported != nil {
			h.o.Reported(body)
		}
	case noticeKept, noticeDated:
		var date time.Time
		if what == noticeDated {
			date = h.readDate(p.out.to, &r)
		}
		if ordinal, inner := r.Uvarint(), notice(r.Uvarint()); p.out.take(ordinal) {
			h.deliver(inner, r.Rest(), date)
		}
	case noticeOrdinal:
		p.out.take(r.Uvarint())
	case noticeResume:
		p.out.resume(body)
	case noticeResumed:
		h.hearResumed(p, body)
	case noticeChanged:
		client, request := r.Uvarint(), r.Uvarint()
		if request != 0 {
			client = h.o.ClientOf(request)
		}
		if c := h.currentCache(); c != nil && !r.Failed() {
			c.Changed(r.Rest(), client)
		}
	case noticeRead:
		if client := r.Uvarint(); !r.Failed() {
			h.Read(h.o.Self, client, r.Rest())
		}
	case noticeRedirected, noticeNoListener:
		if client := r.Uvarint(); !r.Failed() {
			h.processRedirect(p, what, client, r.Rest())
		}
	case noticeStored:
		h.mu.RLock()
		defer h.mu.RUnlock()
		if t := h.topics[waiters][string(body)]; t != nil {
			h.wakeWritten(t)
		}
	}
}

// deliver gives a noticeMessage or a noticeNumbered to the subscribers of this node.
func (h *Hub) deliver(what notice, body []byte, date time.Time) {
	r := codec.NewReader(body)
	if what == noticeNumbered && !h.delivered.add(r.LittleUint64()) {
		return
	}
	if kind, channel := Kind(r.Uvarint()), r.Bytes(); !r.Failed() && (kind == Channel || kind == Shard) {
		h.publishHere(kind, channel, r.Rest(), date)
	}
}
