package pubsub

import (
	"encoding/binary"

	"kvstore/cluster/ring"
)

// Listeners is the clients of a node that get the invalidations of clients at other nodes.
type Listeners interface {
	// Redirected passes the body of Route.Send to a client, and reports whether that exists.
	Redirected(client uint64, body []byte) bool
	// Missed reports that something that a node has sent may be lost.
	Missed(from ring.NodeID)
	// Gone reports that the client of a Route does not exist any more.
	Gone(client uint64)
}

// SetListeners sets the receiver of redirected invalidations.
func (h *Hub) SetListeners(l Listeners) { h.redirects.Store(&l) }

// Route is the way to a client of another node.
type Route struct {
	out    *stream
	client uint64
}

// RouteTo returns the route to a client of another node.
func (h *Hub) RouteTo(node ring.NodeID, client uint64) *Route {
	return &Route{&h.peer(node).out, client}
}

// Send sends a body in two parts, and reports whether the node is connected. A Cache may call it.
func (r *Route) Send(head, rest []byte) bool {
	s := r.out
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sendLocked(noticeRedirected, binary.AppendUvarint(nil, r.client), head, rest)
	s.redirected = s.sent
	return s.state != streamClosed
}

// processRedirect acts on noticeRedirected and noticeNoListener.
func (h *Hub) processRedirect(p *peer, what notice, client uint64, body []byte) {
	switch l := h.redirects.Load(); {
	case l == nil:
	case what == noticeNoListener:
		(*l).Gone(client)
	case !(*l).Redirected(client, body):
		p.out.send(noticeNoListener, binary.AppendUvarint(nil, client))
	}
}

// reportMissed tells all caches that notices of a node may be lost. The caller holds mu.
func (h *Hub) reportMissed(p *peer) {
	h.resetCache()
	if l := h.redirects.Load(); l != nil {
		(*l).Missed(p.out.to)
	}
}
