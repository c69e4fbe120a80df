package pubsub

import (
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
)

// Acquaintance says whether a hub knows the interest of the cluster.
type Acquaintance uint32

const (
	Met     Acquaintance = iota // it has heard all members that are not away
	Meeting                     // it waits for members; see Hub.Meet
	Outside                     // the node is in no ring yet
)

const (
	// meetWithin is how long a member may take to connect before it counts as away. After the same
	// silence package rpc closes a connection.
	meetWithin = 2 * time.Second
	// meetLiving applies to a member that gossip knows as alive. It may be far, or may need several
	// flushes of a slow disk to adopt the ring with this node.
	meetLiving = 10 * time.Second
)

// meeting is the first exchange of interest of a process with the other members.
type meeting struct {
	acquaintance atomic.Uint32
	over         chan struct{}        // closed when acquaintance becomes Met
	missing      map[ring.NodeID]bool // guarded by Hub.mu
	began        time.Time            // guarded by Hub.mu
}

// Acquaintance returns whether the hub knows the interest of the cluster. Until it is Met, notices may
// miss subscribers of other nodes, and Sync does not wait for those nodes.
func (h *Hub) Acquaintance() Acquaintance { return Acquaintance(h.meeting.acquaintance.Load()) }

// Met returns a channel that is closed when the meeting is over.
func (h *Hub) Met() <-chan struct{} { return h.meeting.over }

// Meet has the hub wait for the members of the node's first ring. It is called once, before the
// first connection. Members that come later wait for this node in their own meeting.
func (h *Hub) Meet(members []ring.Member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := &h.meeting
	m.missing, m.began = make(map[ring.NodeID]bool), time.Now()
	for i := range members {
		if id := members[i].ID; members[i].State != ring.Removed && id != h.o.Self {
			m.missing[id] = true
			h.addPeer(id) // the outbox also waits for a member that is away
		}
	}
	m.acquaintance.Store(uint32(Meeting))
	h.excuse(h.o.Self)
}

// MeetOnly stops waiting for the nodes that a later ring has lost. Nobody dials them, so they would never be away. Their
// interest ends with their connection.
func (h *Hub) MeetOnly(members []ring.Member) {
	stays := make(map[ring.NodeID]bool, len(members))
	for i := range members {
		stays[members[i].ID] = members[i].State != ring.Removed
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := range h.meeting.missing {
		if !stays[id] {
			h.excuse(id)
		}
	}
	for id, p := range h.peers {
		hadLeft := p.hasLeft
		if p.hasLeft = !stays[id]; p.hasLeft && !hadLeft && !p.connected {
			h.learn(p, nil, true)
		}
	}
}

// PeerAway notes that a node does not answer a dial.
func (h *Hub) PeerAway(id ring.NodeID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.excuse(id)
}

// meet stops waiting for a node once notices can flow in both directions. The caller holds mu.
func (h *Hub) meet(p *peer) {
	if p.connected && p.known {
		h.excuse(p.out.to)
	}
}

// excuse stops waiting for a node. The caller holds mu.
func (h *Hub) excuse(id ring.NodeID) {
	if delete(h.meeting.missing, id); len(h.meeting.missing) == 0 {
		h.meeting.end()
	}
}

// checkMeeting ends a meeting whose time is over.
func (h *Hub) checkMeeting() {
	if h.Acquaintance() != Meeting {
		return
	}
	living := h.o.Living()
	h.mu.Lock()
	defer h.mu.Unlock()
	within := meetWithin
	if slices.ContainsFunc(living, func(id ring.NodeID) bool { return h.meeting.missing[id] }) {
		within = meetLiving
	}
	if time.Since(h.meeting.began) >= within {
		h.meeting.end()
	}
}

func (m *meeting) end() {
	if m.acquaintance.CompareAndSwap(uint32(Meeting), uint32(Met)) {
		close(m.over)
	}
}
