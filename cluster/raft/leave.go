package raft

import "kvstore/cluster/ring"

// A leader sends nothing to a node that is neither a member nor in its target. So that node does not learn of the end by
// itself. It asks, and gets a jump to the commit index. That leaves it no entry.

// departure is what a node knows since its target has ceased to name it.
type departure struct {
	since   ring.Epoch
	isLetGo bool
}

// AskToLeave asks the leader once whether the log does without this node.
func (n *Node) AskToLeave() {
	if n.target.Has(n.config.Self) || n.state.AwaitsOrigin {
		return
	}
	for _, id := range n.target.Replicas {
		n.send(Message{Type: MsgLeave, To: id, Round: uint64(n.departure.since)})
	}
}

// serveLeave answers if this replica leads, and no committed or later membership has the sender.
func (n *Node) serveLeave(m *Message) {
	members := n.Membership()
	isSettled := n.IsServing() && members.Index <= n.commit && n.target.Epoch >= ring.Epoch(m.Round)
	if isSettled && !members.Has(m.From) && !n.target.Has(m.From) {
		n.sendSuffix(Message{Type: MsgLeaveReply, To: m.From, Round: m.Round, Suffix: n.jumpTo(n.commit)})
	}
}

func (n *Node) takeLeave(m *Message) {
	if n.target.Has(n.config.Self) || ring.Epoch(m.Round) != n.departure.since {
		return
	}
	if n.Resign(); n.takeSuffix(&m.Suffix) {
		n.commitUpTo(m.Prev.Index)
		n.departure.isLetGo = true
	}
}

// MayLeave reports whether the log needs nothing of this node any more, and has no entry left for its store. The host
// then opens a hole, and drops the store. It keeps the State, whose promises still count for replicas that lag.
func (n *Node) MayLeave() bool {
	return n.departure.isLetGo && !n.target.Has(n.config.Self) && n.applied == n.log.last()
}
