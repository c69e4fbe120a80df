package rpc

import (
	"errors"
	"time"

	"kvstore/cluster/ring"
)

// Cut closes the connections that t has dialed to the peer.
func Cut(t *Transport, id ring.NodeID) {
	if p := (*t.peers.Load())[id]; p != nil {
		p.reconnect(errors.New("cut by a test"))
	}
}

// DialAs makes id a peer, even if it is the id of t itself.
func DialAs(t *Transport, id ring.NodeID, addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.peers.Store(&map[ring.NodeID]*peer{id: t.startPeer(Peer{ID: id, Addr: addr})})
}

// HoldBulk holds the bulk link to a peer for a while, as a sender of a large message does. It returns
// a channel that is closed when the link is lost.
func HoldBulk(t *Transport, id ring.NodeID, d time.Duration) (lost <-chan struct{}) {
	l := (*t.peers.Load())[id].sending[Bulk].Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	t.Ping(id)
	time.Sleep(d)
	return l.done
}

// Pending returns the number of messages to a peer that no flush has taken.
func Pending(t *Transport, id ring.NodeID) int {
	l := (*t.peers.Load())[id].sending[Foreground].Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pending.Count()
}

// Held returns the number of messages that wait for the disk.
func Held(t *Transport) int64 { return t.holding.Load() }
