package node

import (
	"context"
	"errors"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

var errNoGreetings = errors.New("the node does not answer as a Sentinel")

// Sentinel is this node's server of package sentinel. The cluster does not interpret its greetings.
type Sentinel interface {
	// Greeted answers Greet of a member.
	Greeted(greeting []byte) ([]byte, error)
	// Lost says that the connection to a member has ended. It must not block.
	Lost(id uint64)
}

// SetSentinel sets the server that answers greetings.
func (n *Node) SetSentinel(s Sentinel) { n.sentinel.Store(&s) }

// Greet sends a greeting of package sentinel to a member, and returns its answer.
func (n *Node) Greet(ctx context.Context, id ring.NodeID, greeting []byte) ([]byte, error) {
	return n.calls.Ask(ctx, id, call.Greet, greeting)
}

func (n *Node) serveGreeting(_ context.Context, _ ring.NodeID, greeting []byte) ([]byte, error) {
	if s := n.sentinel.Load(); s != nil {
		return (*s).Greeted(greeting)
	}
	return nil, errNoGreetings
}
