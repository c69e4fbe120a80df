package nodestate

import (
	"math/bits"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Deadline returns the deadline of a request that has a timeout from now.
func (n *Node) Deadline(now time.Time, timeout time.Duration) deadline.Deadline {
	return n.Metrics.Deadlines.Start(now, timeout)
}

// AllowHandover is deadline.Deadline.AllowHandover under the present ring.
func (n *Node) AllowHandover(d *deadline.Deadline, timeout time.Duration) {
	d.AllowHandover(time.Now(), timeout, n.View().Epoch)
}

// ExcusePause gives a client's write the time of a handover if this node or a peer has stood still since it began, or
// if the cluster is congested. The stalls of several nodes add up to more than a timeout, although no node fails.
func (n *Node) ExcusePause(d *deadline.Deadline, r *op.Request) {
	if !n.IsPatient(r) {
		return
	}
	if n.HasPausedSince(r.Submitted) || n.HasPeerPausedSince(r.Submitted) || n.IsCongested() {
		n.AllowHandover(d, n.WriteTimeout())
	}
}

// IsPatient reports whether neither the client nor the operator wants a request to fail soon.
func (n *Node) IsPatient(r *op.Request) bool { return r.Levels.Timeout == 0 && !n.IsHurried(r) }

// IsCongested is quorum.View.IsCongested for the present.
func (n *Node) IsCongested() bool { return n.View().IsCongested(n.Uptime()) }

// HasPausedSince reports whether this process has stood still after an Uptime.
func (n *Node) HasPausedSince(uptime int64) bool {
	now := time.Now()
	return int64(n.Owner.RanFor(now)) < n.UptimeAt(now)-uptime
}

// tickerHost implements progress.Host.
type tickerHost struct{ *Node }

func (h tickerHost) Tell(to ring.NodeID, m *wire.Message) bool {
	if h.Options.Stopped() {
		return false
	}
	if m.ID != wire.Everything {
		h.Options.Ping(to) // it may be waiting for another node first, and the request needs contact
	}
	return to == h.Options.Self || h.Send(to, h.View(), m) == nil
}

func (h tickerHost) Members() []*quorum.Peer {
	if v := h.View(); v != nil {
		return v.Peers
	}
	return nil
}

func (h tickerHost) RoundTripTo(id ring.NodeID) time.Duration {
	return h.PeerIn(h.View(), id).RoundTrip()
}

func (h tickerHost) EndTick() bool {
	h.Tasks.Go(0, func() {}) // which ends the turn; if too many tasks run, one of those does
	return h.Tasks.Context().Err() == nil
}

// NoteBacklog takes the message by which another node tells of its backlog.
func (n *Node) NoteBacklog(from ring.NodeID) { n.PeerOf(from).NoteBacklog(int64(n.Uptime())) }

// ElectionAdvanced implements term.Host. Between distant nodes an election may outlast a timeout, although nothing has
// failed. So the operations that wait for it are a moving backlog.
func (n *Node) ElectionAdvanced() {
	if quorum.RoundTrips*n.View().RoundTrip() > n.WriteTimeout() {
		n.Progress.Moved()
	}
}

// BacklogAt returns when a node has last told of a moving backlog, or the zero time.
func (n *Node) BacklogAt(p *quorum.Peer) time.Time {
	if p.ID == n.Options.Self {
		return n.Progress.Told(p.ID).Last()
	}
	if at := p.BacklogAt(); at != 0 {
		return n.TimeAt(at)
	}
	return time.Time{}
}

// BacklogAmong returns the latest BacklogAt of the nodes at some positions of a partition.
func (n *Node) BacklogAmong(v *quorum.View, p ring.Partition, positions uint64, a *quorum.Assignment) (last time.Time) {
	for set := positions; set != 0; set &= set - 1 {
		if at := n.BacklogAt(v.NodeAt(p, bits.TrailingZeros64(set), a)); at.After(last) {
			last = at
		}
	}
	return last
}

// BacklogIn is BacklogAmong for all nodes that get the writes of a partition.
func (n *Node) BacklogIn(v *quorum.View, p ring.Partition) time.Time {
	return n.BacklogAmong(v, p, v.Placements[p].Writers(), &quorum.Assignment{})
}

// AllowRepeat is deadline.Deadline.AllowRepeat for the backlog of any node.
func (n *Node) AllowRepeat(d *deadline.Deadline, a deadline.Attempt) bool {
	var last time.Time
	for _, p := range n.View().Peers {
		if at := n.BacklogAt(p); at.After(last) {
			last = at
		}
	}
	return d.AllowRepeat(time.Now(), a, last)
}

// TimeAt reverses UptimeAt.
func (n *Node) TimeAt(uptime int64) time.Time { return n.created.Add(time.Duration(uptime)) }
