package node

import (
	"fmt"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// CutOff returns an error while this node reaches no majority of the voters, and too few for its default
// levels. Other nodes may serve then, so this one must not tell any client to come to it. Replicas that
// a majority lacks are missing for all nodes, and no reason to prefer another one.
func (n *Node) CutOff() error {
	r := n.ring.Load()
	if r == nil {
		return nil
	}
	reached, members := r.CountVoters(n.isUsable)
	if 2*reached > members {
		return nil
	}
	level := n.Coordination.Defaults().R
	reads := level.IsLocal() || level.Count(r.EffectiveN(), 0) <= reached
	if reads && n.Coordination.Unserved() == 0 && n.remover.Confirmed() == nil {
		return nil
	}
	return fmt.Errorf("%w: this node reaches %d of %d members", op.ErrNoQuorum, reached, members)
}

// isUsable reports whether requests can use a member, which may be this node.
func (n *Node) isUsable(id ring.NodeID) bool { return id == n.id.Node || n.reach.Usable(id) }
