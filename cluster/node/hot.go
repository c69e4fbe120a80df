package node

import (
	"context"
	"time"

	"kvstore/cluster/coordinator/hot"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// Hot returns the top keys and partitions of all members that this node reaches, added up, and how
// many members did not answer in time. Each member counts what its own clients ask for.
func (n *Node) Hot(ctx context.Context, top int) (sum *hot.Report, silent int) {
	r := n.ring.Load()
	if r == nil {
		return hot.Merge(top, n.HotHere()), 0
	}
	ctx, cancel := context.WithTimeout(ctx, reportWithin)
	defer cancel()
	answers := n.calls.AskOthers(ctx, r, call.Hot, nil)
	reports := []*hot.Report{n.HotHere()}
	for _, b := range answers() {
		if report, err := hot.Decode(b); err == nil {
			reports = append(reports, report)
		}
	}
	return hot.Merge(top, reports...), len(r.Members) - len(reports)
}

func (n *Node) serveHot(context.Context, ring.NodeID, []byte) ([]byte, error) {
	return n.HotHere().Append(nil), nil
}

// HotHere returns what this node's own clients use most.
func (n *Node) HotHere() *hot.Report { return n.Coordination.Hot(time.Now()) }

// Holders returns the names of the nodes that hold a partition, in the order of its preference
// list.
func (n *Node) Holders(p ring.Partition) (names []string) {
	r := n.ring.Load()
	if r == nil || int(p) >= r.Q {
		return nil
	}
	for _, id := range r.Replicas(p) {
		names = append(names, n.ring.Name(id))
	}
	return names
}
