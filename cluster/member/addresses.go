package member

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// addresses are where members are now. The ring has the addresses with which they joined. A member
// that was started again at others says so by gossip.
type addresses struct {
	mu    sync.Mutex
	moved map[ring.NodeID]gossip.Meta // guarded by mu: members whose addresses are not the ring's
	// returned are members that were back at other addresses before gossip found them dead at the
	// old ones. Guarded by mu.
	returned  map[ring.NodeID]bool
	departing []rpc.Peer // guarded by mu; see Member.seeOff

	endIsolation atomic.Pointer[context.CancelFunc] // nil unless the node is isolated; see Member.Isolate
}

func newAddresses() *addresses {
	return &addresses{moved: make(map[ring.NodeID]gossip.Meta), returned: make(map[ring.NodeID]bool)}
}

// setReturned notes whether gossip has yet to find a member dead at its old addresses. It returns
// what was noted before.
func (a *addresses) setReturned(id ring.NodeID, returned bool) (before bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before = a.returned[id]
	if returned {
		a.returned[id] = true
	} else {
		delete(a.returned, id)
	}
	return before
}

// of returns a member with the addresses that it has now.
func (a *addresses) of(m ring.Member) ring.Member {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now, ok := a.moved[m.ID]; ok {
		m.RPC, m.Gossip, m.Client = now.RPC, now.Gossip, now.Client
	}
	return m
}

// note keeps where a member of the ring says that it is. It reports whether that is news.
func (a *addresses) note(r *ring.Ring, m gossip.Meta) bool {
	known := r.Member(m.NodeID)
	if known == nil || m.RPC == "" {
		return false
	}
	before := a.of(*known)
	if before.RPC == m.RPC && before.Client == m.Client && before.Gossip == m.Gossip {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.moved[m.NodeID] = m
	return true
}

// peers returns the members of a ring that are not removed, and where to connect to them. It returns
// nil while the node is isolated.
func (a *addresses) peers(r *ring.Ring, self ring.NodeID) []rpc.Peer {
	if a.endIsolation.Load() != nil {
		return nil
	}
	peers := make([]rpc.Peer, 0, len(r.Members))
	for i := range r.Members {
		if r.Members[i].State == ring.Removed {
			continue
		}
		m := a.of(r.Members[i])
		peers = append(peers, rpc.Peer{ID: m.ID, Addr: m.RPC, Distance: r.Distance(self, m.ID)})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return append(peers, a.departing...)
}

// departWithin is how long a member that has left the ring stays connected.
const departWithin = 2 * time.Second

// seeOff keeps the connections of the members that a ring has retired for a moment. Such a node learns of that
// ring last, and its clients still wait for replies.
func (m *Member) seeOff(before, r *ring.Ring) {
	a := m.addresses
	for _, was := range before.Members {
		if gone, found := r.GoneAs(was.ID); !found || gone.Removed {
			continue
		}
		p := rpc.Peer{ID: was.ID, Addr: a.of(was).RPC}
		a.mu.Lock()
		a.departing = append(a.departing, p)
		a.mu.Unlock()
		m.work.TryGo(func() {
			select {
			case <-m.work.Done():
				return
			case <-time.After(departWithin):
			}
			a.mu.Lock()
			a.departing = slices.DeleteFunc(a.departing, func(other rpc.Peer) bool { return other == p })
			a.mu.Unlock()
			m.updatePeers()
		})
	}
}

func (m *Member) updatePeers() {
	_ = m.ring.Hold(func() error { m.rpc.SetPeers(m.addresses.peers(m.ring.Load(), m.self)); return nil })
}

// Isolate closes the connections to all members while a condition holds, unless they are closed already. Gossip goes on.
// That ends early if it finds a node dead, because quorums may then need this one. The node has a ring.
func (m *Member) Isolate(while func() bool) {
	m.work.TryGo(func() {
		ctx, end := context.WithCancel(m.work.Context())
		defer end()
		if !m.addresses.endIsolation.CompareAndSwap(nil, &end) {
			return
		}
		m.updatePeers()
		for ctx.Err() == nil && while() {
			select {
			case <-ctx.Done():
			case <-time.After(liveness.PingEvery):
			}
		}
		if m.work.Err() == nil {
			m.addresses.endIsolation.Store(nil)
			m.updatePeers()
		}
	})
}
