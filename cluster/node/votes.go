package node

import (
	"fmt"

	"kvstore/cluster/node/votes"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

func (n *Node) openVotes() {
	n.votes = votes.New(votes.Options{
		View: n.state.View, Abstaining: n.strict.table.Abstaining,
		Tell: func(to ring.NodeID, body []byte) { n.calls.Tell(to, call.Abstains, body) },
		Warn: func() {
			if why := n.MissingVotes(); why != "" {
				n.log.Warn().Msg(why)
			}
		},
	})
	n.calls.Handle(call.Abstains, n.votes.Serve)
}

// Abstaining returns, for the members that may have lost writes, how many partitions they have still to compare.
func (n *Node) Abstaining() map[ring.NodeID]int { return n.votes.Abstaining() }

// MissingVotes says why strict requests fail although enough replicas are up, or "". It takes no lock.
func (n *Node) MissingVotes() string {
	if n.state.Defaults().Mode != op.Strict && !n.state.HasStrictKeys() && !n.strict.table.Used() {
		return ""
	}
	return n.votes.LastObstacle()
}

// HasUnavailableKeys reports whether IsUnavailable holds for any key. It takes no lock.
func (n *Node) HasUnavailableKeys() bool { return n.votes.LastObstacle() != "" }

// IsUnavailable reports whether a request on a key would only wait for missing votes, until its timeout.
func (n *Node) IsUnavailable(db uint8, key []byte, levels op.Levels) bool {
	r := n.ring.Load()
	isBlocked := r != nil && n.votes.IsBlocked(r.OfSlot(ring.SlotOf(key))) && !n.state.IsSloppy(db)
	return isBlocked && n.LevelsFor(db, key, levels).Or(n.state.Defaults()).Mode == op.Strict
}

// checkVotes returns an error if requests in the default mode of the node fail for missing votes.
func (n *Node) checkVotes() error {
	if n.state.Defaults().Mode != op.Strict {
		return nil
	}
	if why := n.votes.Obstacle(); why != "" {
		return fmt.Errorf("%w: %s", op.ErrNoQuorum, why)
	}
	return nil
}
