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

const (
	// clientsProtocol is the first protocol with call.Clients.
	clientsProtocol = 13
	// clientsWithin bounds the wait for a member that hangs. Gossip takes about as long to call it dead.
	clientsWithin = 2 * time.Second
)

// ServeClients sets the function that answers AskClients. The cluster interprets neither requests nor answers.
func (n *Node) ServeClients(serve func(from ring.NodeID, request []byte) ([]byte, error)) {
	n.clients.Store(&serve)
}

func (n *Node) serveClients(_ context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	if serve := n.clients.Load(); serve != nil {
		return (*serve)(from, request)
	}
	return nil, errors.New("the node is starting")
}

// AskClients sends a request about their clients to all other members, and yields the answers as they arrive.
// Members that are down or run an earlier release have no answer.
func (n *Node) AskClients(ctx context.Context, request []byte) iter.Seq2[ring.NodeID, []byte] {
	return n.askOthers(ctx, func(ctx context.Context, id ring.NodeID) ([]byte, bool) {
		ctx, cancel := context.WithTimeout(ctx, clientsWithin)
		defer cancel()
		if n.awaitReach(ctx, id) <= quorum.Down || n.calls.Speaks(id) < clientsProtocol {
			return nil, false
		}
		answer, err := n.calls.Ask(ctx, id, call.Clients, request)
		return answer, err == nil
	})
}
