package node

import (
	"context"
	"errors"
	"iter"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/node/clientpause"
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

// ClientPause returns this node's copy of the CLIENT PAUSE of the cluster.
func (n *Node) ClientPause() *clientpause.Keeper { return n.clientPause }

// openClientPause connects package clientpause to the node.
func (n *Node) openClientPause() {
	n.clientPause = clientpause.New(clientpause.Options{
		Self: n.id.Node, Now: n.o.Now, Speaks: n.calls.Speaks, Missed: func() { n.state.RefuseHeld() },
		Ask: func(ctx context.Context, id ring.NodeID) ([]byte, error) {
			return n.calls.Ask(ctx, id, call.ClientPause, nil)
		},
		Tell: func(state []byte) { n.work.TryGo(func() { n.tellClientPause(state) }) },
	})
	n.calls.Handle(call.ClientPause, n.clientPause.Serve)
}

// tellClientPause sends a state to all members. A member of an earlier release ignores the call.
func (n *Node) tellClientPause(state []byte) {
	if r := n.ring.Load(); r != nil {
		ids := make([]ring.NodeID, len(r.Members))
		for i := range ids {
			ids[i] = r.Members[i].ID
		}
		n.calls.TellAll(ids, call.ClientPause, state)
	}
}

// copyClientPause asks a member for the pause, before this node joins. An error does not stop the join: a member of
// an earlier release has no answer, and each greeting asks again.
func (n *Node) copyClientPause(ctx context.Context, m gossip.Meta) {
	if state, err := n.calls.AskAt(ctx, m.Name, m.RPC, call.ClientPause, nil); err == nil {
		_ = n.clientPause.Merge(state)
	}
}
