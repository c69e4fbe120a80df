package node

import (
	"context"
	"slices"

	"kvstore/cluster/node/spare"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

func (n *Node) openSpare() {
	n.spare = spare.New(spare.Options{
		Self: n.id.Node, Ring: n.ring.Load, Reliable: n.reliableCopies, Usable: n.reach.Usable,
		Refuses: func() bool { return n.db.WriteError() != nil },
		Ask: func(ctx context.Context, id ring.NodeID, request []byte) ([]byte, error) {
			return n.calls.Ask(ctx, id, call.Standing, request)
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

// AnyMayStop is MayStop for each member in turn.
func (n *Node) AnyMayStop(ctx context.Context) error { return n.spare.AnyMayStop(ctx) }

// AllowStops ends all waits for a turn, for some time. See spare.Judge.AllowStops.
func (n *Node) AllowStops(ctx context.Context) (unreached []string) { return n.spare.AllowStops(ctx) }

// AwaitTurn returns when MayStop holds, or when ctx ends. The node must stop then. See spare.Judge.AwaitTurn.
func (n *Node) AwaitTurn(ctx context.Context, waiting func(error)) { n.spare.AwaitTurn(ctx, waiting) }

// Lacking returns the number of this node's copies that do not count towards a quorum.
func (n *Node) Lacking() int { return n.spare.Lacking() }
