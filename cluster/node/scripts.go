package node

import (
	"context"
	"iter"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// Scripts is the part of a server that keeps and runs scripts. The node carries its requests to the
// other members without reading them.
type Scripts interface {
	Serve(ctx context.Context, request []byte) (answer []byte, err error)
	// Greet returns the requests for a member that has connected.
	Greet() iter.Seq[[]byte]
}

// scriptRelay connects the Scripts of all members.
type scriptRelay struct {
	set     chan struct{} // closed when scripts is set
	scripts Scripts
}

// SetScripts sets the receiver of requests about scripts. It is called once.
func (n *Node) SetScripts(s Scripts) {
	n.scripts.scripts = s
	close(n.scripts.set)
}

// serve waits for SetScripts, because members connect before the server has started.
func (r *scriptRelay) serve(ctx context.Context, _ ring.NodeID, request []byte) ([]byte, error) {
	select {
	case <-r.set:
		return r.scripts.Serve(ctx, request)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// greetScripts tells a member that has connected about the scripts of this node.
func (n *Node) greetScripts(id ring.NodeID) {
	select {
	case <-n.scripts.set:
	default:
		return
	}
	n.work.TryGo(func() {
		for request := range n.scripts.scripts.Greet() {
			if _, ok := n.askScripts(n.work.Context(), id, request); !ok {
				return // the member asks for a script when it needs it
			}
		}
	})
}

// AskScripts sends a request to the Scripts of all other members, and yields the answers as they
// arrive. Members that are down or fail have no answer.
func (n *Node) AskScripts(ctx context.Context, request []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, answer := range n.others.askAll(ctx, func(ctx context.Context, id ring.NodeID) ([]byte, bool) { return n.askScripts(ctx, id, request) }) {
			if !yield(answer) {
				return
			}
		}
	}
}

// askScripts asks one other member.
func (n *Node) askScripts(ctx context.Context, id ring.NodeID, request []byte) (answer []byte, ok bool) {
	if n.others.awaitReach(ctx, id) == quorum.Unknown {
		return nil, false
	}
	answer, err := n.calls.Ask(ctx, id, call.Scripts, request)
	return answer, err == nil
}
