package node

import (
	"fmt"

	"kvstore/cluster/node/votes"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

func (n *Node) openVotes() {
	n.Votes = votes.New(votes.Options{
		View: n.Coordination.View, Abstaining: n.strict.table.Abstaining,
		Tell: func(to ring.NodeID, body []byte) { n.calls.Tell(to, call.Abstains, body) },
		Warn: func() {
			if why := n.MissingVotes(); why != "" {
				n.log.Warn().Msg(why)
			}
		},
	})
	n.calls.Handle(call.Abstains, n.Votes.Serve)
}

// MissingVotes says why strict requests fail although enough replicas are up, or "". It takes no lock.
func (n *Node) MissingVotes() string {
	if n.Coordination.Defaults().Mode != op.Strict && !n.Coordination.HasStrictKeys() && !n.strict.table.Used() {
		return ""
	}
	return n.Votes.LastObstacle()
}

// checkVotes returns an error if requests in the default mode of the node fail for missing votes.
func (n *Node) checkVotes() error {
	if n.Coordination.Defaults().Mode != op.Strict {
		return nil
	}
	if why := n.Votes.Obstacle(); why != "" {
		return fmt.Errorf("%w: %s", op.ErrNoQuorum, why)
	}
	return nil
}
