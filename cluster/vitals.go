package cluster

import (
	"context"
	"errors"

	"kvstore/cluster/call"
	"kvstore/cluster/ring"
)

// vitalsSince is the first protocol version with call.Vitals.
const vitalsSince = 8

// ReportVitals sets the function that answers AskVitals. The cluster does not interpret its result.
func (n *Node) ReportVitals(report func() ([]byte, error)) { n.vitals.Store(&report) }

// AskVitals asks a member for its figures. It returns errors.ErrUnsupported if the member runs a
// release that has none.
func (n *Node) AskVitals(ctx context.Context, id ring.NodeID) ([]byte, error) {
	switch version := n.calls.Speaks(id); {
	case version == 0:
		return nil, call.ErrLost
	case version < vitalsSince:
		return nil, errors.ErrUnsupported
	}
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
