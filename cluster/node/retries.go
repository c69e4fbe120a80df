package node

import (
	"context"

	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/storage/budget"
)

// retryCalls implements nodestate.Lineage.
type retryCalls struct{ calls *call.Calls }

// AskLinks implements nodestate.Lineage.
func (r retryCalls) AskLinks(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	return r.calls.Ask(ctx, to, call.Links, request)
}

// AskWaiver implements nodestate.Lineage.
func (r retryCalls) AskWaiver(ctx context.Context, to ring.NodeID, request []byte) error {
	_, err := r.calls.Ask(ctx, to, call.Waive, request)
	return err
}

// linkBytes returns the memory for links: a small share of the budget.
func linkBytes() int { return int(min(budget.Room()/32, lineage.MaxLog)) }
