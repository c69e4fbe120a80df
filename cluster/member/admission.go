package member

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/vclock/hlc"
)

// admission decides which nodes may connect, by handshake and by gossip, and learns when other
// nodes do not admit this one.
//
//   - A node that is not in the ring has no part, unless its ring is newer (partOf).
//   - Of several incarnations of a member one is let in (fence).
//   - Without a secret only nodes of the same machine are let in, in protected mode (bars).
//   - Without a secret a node needs a password, if clients do (key).
type admission struct {
	*shared
	fence *fence
	// newerRing is called when another node has a newer ring.
	newerRing func(id ring.NodeID, epoch ring.Epoch)
	// isDispensable is that of Data.
	isDispensable func(*ring.Ring) bool

	mu   sync.Mutex
	held map[ring.NodeID]holding // guarded by mu: members that refuse this node because its place is held
}

const (
	// heldFor is how long a node's place may be held by another incarnation before the node gives
	// up. It is several times what it takes to find that incarnation dead.
	heldFor = 20 * time.Second
	// heldAnew is longer than a node waits before it asks again; see rpc.Options.BackoffMax.
	heldAnew = 5 * time.Second
)

// holding is since when a member refuses this node, and when it last did.
type holding struct{ since, last time.Time }

// lasts reports whether the refusal has lasted for long, as of now. A member that was silent for a
// while was away, and knew nothing of the others when it came back: its refusal begins again.
func (h *holding) lasts(now time.Time) bool {
	if now.Sub(h.last) > heldAnew {
		h.since = now
	}
	h.last = now
	return now.Sub(h.since) >= heldFor
}

// admit says why a node may not connect, nil if it may.
func (a *admission) admit(id ring.NodeID, l rpc.Life, epoch ring.Epoch) error {
	r := a.ring.Load()
	if r == nil {
		return nil // the handshake knows that the node is of this cluster
	}
	if err := a.partOf(r, id, epoch); err != nil || r.Member(id) == nil {
		return err
	}
	return a.fence.admit(id, l)
}

// partOf says why a node has no part in this node's ring, nil if it may have one. It may if its
// ring is newer, because this node may have missed how it joined.
func (a *admission) partOf(r *ring.Ring, id ring.NodeID, epoch ring.Epoch) error {
	why := r.Refusal(id, "")
	if why == nil {
		return nil
	}
	_, gone := r.GoneAs(id)
	if r.Member(id) == nil && !gone && epoch > r.Epoch {
		a.newerRing(id, epoch)
		return nil
	}
	return fmt.Errorf("%w: %w", rpc.ErrNoPart, why)
}

// refuseGossip implements gossip.Options.Refuse.
func (a *admission) refuseGossip(m gossip.Meta) error {
	r := a.ring.Load()
	if r == nil {
		return nil
	}
	joins := m.ClusterID == 0 && r.Member(m.NodeID) == nil
	foreign := m.ClusterID != 0 && m.ClusterID != r.ClusterID // it hears that otherwise
	if joins || foreign {
		return nil
	}
	return a.partOf(r, m.NodeID, m.Epoch)
}

// bars reports whether no node at an address is let in. A node that is about to join lets all in:
// members have to call it, it holds nothing yet, and it learns from them whether they protect
// themselves.
func (a *admission) bars(from net.Addr) bool {
	joins := a.ring.Load() == nil && (len(a.o.Join) > 0 || a.ring.lost)
	if a.o.Unsecured == nil || joins {
		return false
	}
	return a.o.Unsecured(from)
}

// barred is bars for package rpc, with the reason.
func (a *admission) barred(from net.Addr) string {
	if a.o.Key != nil && a.o.Key.Closed() {
		return "it has a password, and no cluster yet"
	}
	if !a.bars(from) {
		return ""
	}
	return `it has no cluster.secret, so it lets in nodes of its own machine only; set the same cluster.secret on all nodes, or server.protected_mode = "no" where there is none`
}

// checkFounders returns an error if nodes that are about to found a cluster would not let each
// other in.
func (a *admission) checkFounders(all []gossip.Meta) error {
	for _, m := range all {
		at, err := netip.ParseAddrPort(m.Gossip)
		other := err == nil && m.NodeID != a.self
		if other && a.o.Unsecured != nil && a.o.Unsecured(net.TCPAddrFromAddrPort(at)) {
			return errors.New(`a new cluster of several machines needs a secret: set the same cluster.secret on all nodes, or server.protected_mode = "no"`)
		}
	}
	return nil
}

// refused implements rpc.Options.Displaced: the process ends when the node's place is that of
// another directory.
func (a *admission) refused(by ring.NodeID, err error) {
	if errors.Is(err, rpc.ErrNoPart) {
		_, why, _ := strings.Cut(err.Error(), rpc.ErrNoPart.Error()+": ")
		a.excluded(", says node "+a.ring.Name(by), why)
		return
	}
	if errors.Is(err, rpc.ErrHeld) {
		a.o.Reach.Refuses(by)
		a.mu.Lock()
		h := a.held[by]
		long := h.lasts(time.Now())
		if a.held == nil {
			a.held = make(map[ring.NodeID]holding)
		}
		a.held[by] = h
		a.mu.Unlock()
		if !long {
			return
		}
	}
	a.ending.giveUp(fmt.Errorf("%w, says node %s: %w", ErrPlaceTaken, a.ring.Name(by), err))
}

// admitted forgets that a member refused this node.
func (a *admission) admitted(by ring.NodeID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.held, by)
}

// excluded has the process end because the node is no member any more, as its ring or another
// member says. If the node was to leave, it has left, and the directory says so from then on.
//
// A node that the cluster has never known was added by members that a recovery has removed. It joins again, unless
// it has data that would be lost by that.
func (a *admission) excluded(says, why string) {
	r := a.ring.Load()
	if r != nil && strings.Contains(why, ring.HasLeft) {
		if m := r.Member(a.self); m != nil && m.State == ring.Leaving {
			a.ending.leave(fmt.Errorf("%w: %w", ErrNoPart, ErrLeft))
			return
		}
	}
	if r != nil && strings.HasSuffix(why, ring.NeverJoined) && a.isDispensable(r) {
		a.ending.giveUp(joinedRemoved{})
		return
	}
	a.ending.giveUp(fmt.Errorf("%w%s: %s", ErrNoPart, says, why))
}

// hlcTime is a timestamp as people read it.
func hlcTime(t uint64) string { return hlc.Timestamp(t).Time().UTC().Format(time.RFC3339) }

// errNoKey is the answer to a new node in a cluster that cannot check its password.
var errNoKey = refusal("the cluster has a password, but no key with which to check new nodes: stop all nodes, and set the same cluster.secret on each")

// refuseNewcomer returns why a node may neither learn the ring nor join it, or nil.
func (s *shared) refuseNewcomer(r *ring.Ring, id ring.NodeID) error {
	if r.Member(id) == nil && s.o.Key != nil && s.o.Key.Missing() {
		return errNoKey
	}
	return nil
}
