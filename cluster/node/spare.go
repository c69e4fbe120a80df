package node

import (
	"context"
	"slices"

	"kvstore/cluster/node/spare"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

func (n *Node) openSpare() {
	n.Spare = spare.New(spare.Options{
		Self: n.id.Node, Ring: n.ring.Load, Reliable: n.reliableCopies, Usable: n.reach.Usable,
		Refuses: func() bool { return n.Storage.WriteError() != nil },
		Ask: func(ctx context.Context, id ring.NodeID, request []byte) ([]byte, error) {
			return n.calls.Ask(ctx, id, call.Standing, request)
		},
	})
	n.calls.Handle(call.Standing, n.Spare.Serve)
}

// reliableCopies implements spare.Options.Reliable. A node that takes no writes has none.
func (n *Node) reliableCopies(r *ring.Ring) (reliable []ring.Partition) {
	if n.Storage.WriteError() != nil {
		return nil
	}
	abstaining := n.strict.table.Abstaining()
	for p := range ring.Partition(r.Q) {
		if _, abstains := slices.BinarySearch(abstaining, p); !abstains && n.Repair.Whole(r, p) && n.hasSoundLog(p) {
			reliable = append(reliable, p)
		}
	}
	return reliable
}
