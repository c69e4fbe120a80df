package node

import (
	"context"
	"slices"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// KeyInfo is where a key lives.
type KeyInfo struct {
	Slot      int
	Partition int
	Epoch     ring.Epoch
	Replicas  []ReplicaInfo
}

// ReplicaInfo is one of the nodes that hold a key.
type ReplicaInfo struct {
	ID    ring.NodeID
	Name  string
	Addr  string
	DC    string
	Rack  string
	Role  string // primary, replica or fallback
	State string // alive, suspect or dead
	For   string // a fallback: the replica that it acts for now
	Hints int    // replicas for which the node keeps a hint of this key
}

// NodeStatus is a member of the ring as this node sees it.
type NodeStatus struct {
	ring.Member
	State             string // alive, suspect or dead
	Heartbeat         time.Time
	Connected         bool // requests may use it
	Epoch             ring.Epoch
	Partitions        int
	PrimaryPartitions int
	Hints             int64 // that this node keeps for the member
	HintBytes         int64
	HintsDropped      uint64
}

// Ring returns the node's ring, nil while it has none.
func (n *Node) Ring() *ring.Ring { return n.ring.Load() }

// Located returns a member with the addresses that it has now, which the ring may not have yet.
func (n *Node) Located(m ring.Member) ring.Member { return n.member.Located(m) }

// Self returns this node as a member.
func (n *Node) Self() ring.Member { return n.member.Self() }

// NameOf returns a member's name, its id when it has none.
func (n *Node) NameOf(id ring.NodeID) string { return n.ring.Name(id) }

// KeyInfo says where a key lives. Besides the replicas it names the fallbacks that act for them, or
// that keep a hint of the key. It asks the nodes that can be reached for their hints.
func (n *Node) KeyInfo(ctx context.Context, db uint8, key []byte) (KeyInfo, error) {
	v := n.state.View()
	if v == nil {
		return KeyInfo{}, op.ErrNotReady
	}
	r, t := v.Ring, ring.TokenOf(db, key)
	p := r.PartitionOf(t)
	info := KeyInfo{Slot: int(t.Slot()), Partition: int(p), Epoch: r.Epoch}
	hints := n.handoff.CountOf(ctx, r, db, key)
	var away []string // replicas that have no fallback yet
	primary := n.primaryAmong(v, p, v.Placements[p].Scope(n.state.Defaults().W))
	for _, id := range r.Replicas(p) {
		row := n.replicaInfo(r, id, hints[id])
		row.Role = "replica"
		if id == primary {
			row.Role = "primary"
		}
		if id != n.id.Node && !n.rpc.Connected(id) {
			away = append(away, row.Name)
		}
		info.Replicas = append(info.Replicas, row)
	}
	if n.state.Defaults().Mode != op.Sloppy && !n.state.IsSloppy(db) {
		away = nil
	}
	for _, id := range r.Fallbacks(p, nil) {
		row := n.replicaInfo(r, id, hints[id])
		row.Role = "fallback"
		acts := len(away) > 0 && (id == n.id.Node || n.rpc.Connected(id))
		if acts {
			row.For, away = away[0], away[1:]
		}
		if acts || row.Hints > 0 {
			info.Replicas = append(info.Replicas, row)
		}
	}
	neighbours := r.Neighbours(p)
	for i := range r.Members { // fallbacks of an earlier ring
		if id := r.Members[i].ID; hints[id] > 0 && !slices.Contains(neighbours, id) {
			row := n.replicaInfo(r, id, hints[id])
			row.Role = "fallback"
			info.Replicas = append(info.Replicas, row)
		}
	}
	return info, nil
}

func (n *Node) replicaInfo(r *ring.Ring, id ring.NodeID, hints int) ReplicaInfo {
	m := n.member.Located(*r.Member(id))
	return ReplicaInfo{ID: id, Name: m.Name, Addr: m.Client, DC: m.DC, Rack: m.Rack, State: n.State(id), Hints: hints}
}

// State returns how this node sees another one: alive, suspect or dead. An ill node is suspect.
func (n *Node) State(id ring.NodeID) string {
	state := n.reach.State(id)
	if state == gossip.Alive && n.reach.IsIll(id) {
		state = gossip.Suspect
	}
	return state.String()
}

// Nodes returns the members of the ring, and what this node sees of them.
func (n *Node) Nodes() []NodeStatus {
	r := n.ring.Load()
	if r == nil {
		return nil
	}
	heard := make(map[ring.NodeID]gossip.Member)
	if n.member.Gossip() != nil {
		for _, m := range n.member.Gossip().Members() {
			heard[m.NodeID] = m
		}
	}
	nodes, primaries := make([]NodeStatus, len(r.Members)), n.countPrimaries()
	for i := range r.Members {
		id := r.Members[i].ID
		m := heard[id]
		nodes[i] = NodeStatus{
			Member: n.member.Located(r.Members[i]), State: n.State(id), Heartbeat: m.Heartbeat,
			Connected: id == n.id.Node || n.reach.Usable(id), Epoch: m.Epoch, PrimaryPartitions: primaries[id],
		}
		if id == n.id.Node {
			nodes[i].Heartbeat, nodes[i].Epoch = n.o.Now(), r.Epoch
		}
	}
	for _, s := range n.Hints() {
		if i, found := r.Index(s.Target); found {
			nodes[i].Hints, nodes[i].HintBytes, nodes[i].HintsDropped = s.Count, s.Bytes, s.Dropped
		}
	}
	for p := range ring.Partition(r.Q) {
		for _, i := range r.ReplicaIndexes(p) {
			nodes[i].Partitions++
		}
	}
	return nodes
}
