package node

import (
	"context"
	"errors"
	"iter"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// clientsAtMost bounds the wait for a member that answers pings. It may be waiting for the writes of its clients.
const clientsAtMost = 10 * time.Second

// ServeClients sets the function that answers AskClients. The cluster interprets neither requests nor answers.
func (n *Node) ServeClients(serve func(from ring.NodeID, request []byte) ([]byte, error)) {
	n.clients.Store(&serve)
}

func (n *Node) serveClients(_ context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	if serve := n.clients.Load(); serve != nil {
		return (*serve)(from, request)
	}
	return nil, nil // a node that is starting has no clients
}

// AskClients sends a request about their clients to all other members, and yields the answers as they arrive.
// A member that runs and gives no answer has nil; an empty answer is not nil. Members that are lost are left out.
func (n *Node) AskClients(ctx context.Context, request []byte) iter.Seq2[ring.NodeID, []byte] {
	return n.askOthers(ctx, func(ctx context.Context, id ring.NodeID) ([]byte, bool) {
		ctx, cancel := context.WithTimeout(ctx, clientsAtMost)
		defer cancel()
		if n.awaitReach(ctx, id) <= quorum.Down || !n.calls.Connected(id) {
			return nil, false
		}
		answer, err := n.calls.Ask(ctx, id, call.Clients, request)
		if err != nil {
			return nil, !errors.Is(err, call.ErrLost) && n.state.ReachOf(id) > quorum.Down
		}
		return append([]byte{}, answer...), true
	})
}
