package node

import (
	"context"
	"slices"

	"kvstore/cluster/node/spare"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// standingProtocol is the first version with call.Standing.
const standingProtocol = 12

func (n *Node) openSpare() {
	n.spare = spare.New(spare.Options{
		Self: n.id.Node, Ring: n.ring.Load, Reliable: n.reliableCopies, Usable: n.reach.Usable,
		Ask: func(ctx context.Context, id ring.NodeID) ([]byte, error) {
			if version := n.calls.Speaks(id); version != 0 && version < standingProtocol {
				return nil, nil
			}
			return n.calls.Ask(ctx, id, call.Standing, nil)
		},
	})
	n.calls.Handle(call.Standing, n.spare.Serve)
}

// reliableCopies implements spare.Options.Reliable. A node that takes no writes has none.
func (n *Node) reliableCopies(r *ring.Ring) (reliable []ring.Partition) {
	if n.db.WriteError() != nil {
		return nil
	}
	abstaining := n.strict.table.Abstaining()
	for p := range ring.Partition(r.Q) {
		if _, abstains := slices.BinarySearch(abstaining, p); !abstains && n.keeper.Whole(r, p) {
			reliable = append(reliable, p)
		}
	}
	return reliable
}

// MayStop returns nil if every partition keeps its quorum without this node, or else the reason.
func (n *Node) MayStop(ctx context.Context) error { return n.spare.MayStop(ctx) }

// AwaitTurn returns when MayStop holds, or when ctx ends. The node must stop then. See spare.Judge.AwaitTurn.
func (n *Node) AwaitTurn(ctx context.Context, waiting func(error)) { n.spare.AwaitTurn(ctx, waiting) }

// Lacking returns the number of this node's copies that do not count towards a quorum.
func (n *Node) Lacking() int { return n.spare.Lacking() }
