package nodestate

import (
	"math/bits"
	"slices"
	"time"

	"kvstore/cluster/coordinator/backlog"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// tellBacklog sends the message of package backlog, and returns the members that will get it.
func (n *Node) tellBacklog(isOwn bool) (told []ring.NodeID) {
	v := n.View()
	if v == nil || n.Options.Stopped() {
		return nil
	}
	m := &wire.Message{Kind: wire.WriteReply, ID: wire.Everything, Status: wire.Running}
	if !isOwn {
		m.Flags = wire.Follows
	}
	for _, p := range v.Peers {
		if p.ID != v.Self && n.Send(p.ID, v, m) == nil {
			told = append(told, p.ID)
		}
	}
	if !n.Tasks.Go(0, func() {}) { // which ends the turn, unless the node has stopped
		return nil
	}
	return append(told, v.Self)
}

// NoteBacklog takes that message of another node.
func (n *Node) NoteBacklog(from ring.NodeID) { n.PeerOf(from).NoteBacklog(int64(n.Uptime())) }

// ElectionAdvanced implements term.Host. Between distant nodes an election may outlast a timeout, although nothing has
// failed. So the operations that wait for it are a moving backlog.
func (n *Node) ElectionAdvanced() {
	if quorum.RoundTrips*n.View().RoundTrip() > n.WriteTimeout() {
		n.Backlog.Moved()
	}
}

// BacklogAt returns when a node has last told of a moving backlog, or the zero time.
func (n *Node) BacklogAt(p *quorum.Peer) time.Time {
	if p.ID == n.Options.Self {
		return n.Backlog.Last(p.ID)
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

// MayTryAgain reports whether an attempt without effect has failed because it has waited for a moving backlog, at any
// node. Its request was sent at one time, and the attempt began at another.
func (n *Node) MayTryAgain(sent, began time.Time) bool {
	movesSince := func(p *quorum.Peer) bool { return n.BacklogAt(p).After(began) }
	hasWaited := time.Since(began) > quorum.SilentAfter && time.Since(sent) < backlog.Limit
	return hasWaited && slices.ContainsFunc(n.View().Peers, movesSince)
}

// TimeAt reverses UptimeAt.
func (n *Node) TimeAt(uptime int64) time.Time { return n.created.Add(time.Duration(uptime)) }
