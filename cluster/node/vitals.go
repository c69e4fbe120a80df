package node

import (
	"context"
	"errors"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// ReportVitals sets the function that answers AskVitals. The cluster does not interpret its result.
func (n *Node) ReportVitals(report func() ([]byte, error)) { n.vitals.Store(&report) }

// AskVitals asks a member for its figures.
func (n *Node) AskVitals(ctx context.Context, id ring.NodeID) ([]byte, error) {
	return n.calls.Ask(ctx, id, call.Vitals, nil)
}

func (n *Node) serveVitals(context.Context, ring.NodeID, []byte) ([]byte, error) {
	if report := n.vitals.Load(); report != nil {
		return (*report)()
	}
	return nil, errors.New("the node is starting")
}

// Report returns the progress of this node's transfers.
func (n *Node) Report() *Report { return n.reporter.own(n.work.Context(), false) }
