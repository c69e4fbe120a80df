package node

import (
	"context"
	"slices"

	"kvstore/cluster/gossip"
	"kvstore/cluster/node/status"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Ring returns the node's ring, nil while it has none.
func (n *Node) Ring() *ring.Ring { return n.ring.Load() }

// Located returns a member with the addresses that it has now, which the ring may not have yet.
func (n *Node) Located(m ring.Member) ring.Member { return n.Members.Located(m) }

// Self returns this node as a member.
func (n *Node) Self() ring.Member { return n.Members.Self() }

// NameOf returns a member's name, its id when it has none.
func (n *Node) NameOf(id ring.NodeID) string { return n.ring.Name(id) }

// KeyInfo says where a key lives. Besides the replicas it names the fallbacks that act for them, or
// that keep a hint of the key. It asks the nodes that can be reached for their hints.
func (n *Node) KeyInfo(ctx context.Context, db uint8, key []byte) (status.Key, error) {
	v := n.Coordination.View()
	if v == nil {
		return status.Key{}, op.ErrNotReady
	}
	r, t := v.Ring, ring.TokenOf(db, key)
	p := r.PartitionOf(t)
	info := status.Key{Slot: int(t.Slot()), Partition: int(p), Epoch: r.Epoch}
	hints := n.Handoff.CountOf(ctx, r, db, key)
	var away []string // replicas that have no fallback yet
	primary := n.primaryAmong(v, p, v.Placements[p].Scope(n.Coordination.Defaults().W))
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
	if n.Coordination.Defaults().Mode != op.Sloppy && !n.Coordination.IsSloppy(db) {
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

func (n *Node) replicaInfo(r *ring.Ring, id ring.NodeID, hints int) status.Replica {
	m := n.Members.Located(*r.Member(id))
	return status.Replica{ID: id, Name: m.Name, Addr: m.Client, DC: m.DC, Rack: m.Rack, State: n.State(id), Hints: hints}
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
func (n *Node) Nodes() []status.Member {
	r := n.ring.Load()
	if r == nil {
		return nil
	}
	heard := make(map[ring.NodeID]gossip.Member)
	if n.Members.Gossip() != nil {
		for _, m := range n.Members.Gossip().Members() {
			heard[m.NodeID] = m
		}
	}
	nodes, primaries := make([]status.Member, len(r.Members)), n.countPrimaries()
	for i := range r.Members {
		id := r.Members[i].ID
		m := heard[id]
		nodes[i] = status.Member{
			Member: n.Members.Located(r.Members[i]), State: n.State(id), Heartbeat: m.Heartbeat,
			Connected: id == n.id.Node || n.reach.Usable(id), Epoch: m.Epoch, PrimaryPartitions: primaries[id],
		}
		if id == n.id.Node {
			nodes[i].Heartbeat, nodes[i].Epoch = n.o.Now(), r.Epoch
		}
	}
	for _, s := range n.Handoff.Hints().Stats() {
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
