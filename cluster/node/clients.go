package node

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// clientsAtMost bounds the wait for a member that answers pings. It may be waiting for the writes of its clients.
const clientsAtMost = 10 * time.Second

// Clients is the part of a node that carries commands on clients, such as CLIENT KILL, between the servers of all
// members. It interprets neither requests nor answers.
type Clients struct {
	*others
	serve    atomic.Pointer[func(ring.NodeID, []byte) ([]byte, error)]
	crowding atomic.Pointer[func() bool]
}

// Serve sets the function that answers Ask.
func (c *Clients) Serve(serve func(from ring.NodeID, request []byte) ([]byte, error)) {
	c.serve.Store(&serve)
}

func (c *Clients) answer(_ context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	if serve := c.serve.Load(); serve != nil {
		return (*serve)(from, request)
	}
	return nil, nil // a node that is starting has no clients
}

// Ask sends a request about their clients to all other members, and yields the answers as they arrive.
// A member that runs and gives no answer has nil; an empty answer is not nil. Members that are lost are left out.
func (c *Clients) Ask(ctx context.Context, request []byte) iter.Seq2[ring.NodeID, []byte] {
	return c.askAll(ctx, func(ctx context.Context, id ring.NodeID) ([]byte, bool) {
		ctx, cancel := context.WithTimeout(ctx, clientsAtMost)
		defer cancel()
		if c.awaitReach(ctx, id) <= quorum.Down || !c.calls.Connected(id) {
			return nil, false
		}
		answer, err := c.calls.Ask(ctx, id, call.Clients, request)
		if err != nil {
			return nil, !errors.Is(err, call.ErrLost) && c.state.ReachOf(id) > quorum.Down
		}
		return append([]byte{}, answer...), true
	})
}

// WatchCrowding sets the function that reports whether clients of this node wait for their turn. It must not block.
func (c *Clients) WatchCrowding(isCrowded func() bool) { c.crowding.Store(&isCrowded) }

func (c *Clients) isCrowded() bool {
	isCrowded := c.crowding.Load()
	return isCrowded != nil && (*isCrowded)()
}
