package rpc

import (
	"errors"
	"slices"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/ping"
)

// stateQueue is the set of peers whose state may have changed.
type stateQueue struct {
	wake chan struct{} // of capacity 1, sent by post, never closed

	mu  sync.Mutex
	ids []ring.NodeID
}

func (n *stateQueue) post(id ring.NodeID) {
	n.mu.Lock()
	if !slices.Contains(n.ids, id) {
		n.ids = append(n.ids, id)
	}
	n.mu.Unlock()
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

func (n *stateQueue) take() []ring.NodeID {
	n.mu.Lock()
	defer n.mu.Unlock()
	ids := n.ids
	n.ids = nil
	return ids
}

// connections is the two connections that make a peer up: this node's to the peer, and the peer's
// to this node. If one is replaced, the peer has been down.
type connections struct {
	out *link
	in  *inbound
}

func (p connections) up() bool { return p.out != nil && p.in != nil }

// reportStates calls PeerUp and PeerDown. It compares the present connections with the last
// reported state. So the calls alternate and end with the actual state, however fast connections
// come and go.
func (t *Transport) reportStates() {
	reported := make(map[ring.NodeID]connections) // the peers that were reported up
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-t.stateChanges.wake:
		}
		for _, id := range t.stateChanges.take() {
			if t.ctx.Err() != nil {
				return
			}
			p, now, whole, reason := t.currentState(id)
			was := reported[id]
			if was.up() && was != now {
				delete(reported, id)
				if p != nil {
					p.sending[Foreground].Store(nil)
				}
				t.o.Handler.PeerDown(id, reason)
			}
			if now.up() && was != now && whole {
				reported[id] = now
				t.enable(p, now)
				t.want(id, Foreground, ping.Once) // the handler has forgotten the earlier Pongs
				t.o.Handler.PeerUp(id)
			}
		}
	}
}

// currentState returns the present connections with a peer, whether the bulk connections exist too,
// and the reason of the last loss. A peer comes up only with all connections, so that all classes
// are usable then. The loss of a bulk connection alone does not take it down.
func (t *Transport) currentState(id ring.NodeID) (p *peer, now connections, whole bool, reason error) {
	t.mu.Lock()
	in, bulk := t.accepted[acceptedKey{id, Foreground}], t.accepted[acceptedKey{id, Bulk}]
	t.mu.Unlock()
	p = (*t.peers.Load())[id]
	if p == nil {
		return nil, connections{}, false, errors.New("no longer a peer")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	reason = p.reason
	if reason == nil || in == nil {
		reason = errors.New("its connection to this node was lost")
	}
	return p, connections{out: p.out[Foreground], in: in}, bulk != nil && p.out[Bulk] != nil, reason
}

// enable makes Send use the connection, unless it was lost meanwhile. The loss is posted already
// then, and is reported next.
func (t *Transport) enable(p *peer, now connections) {
	p.sending[Foreground].Store(now.out)
	if _, again, _, _ := t.currentState(p.id); again != now {
		p.sending[Foreground].CompareAndSwap(now.out, nil)
	}
}
