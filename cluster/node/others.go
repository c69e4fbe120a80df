package node

import (
	"context"
	"iter"
	"sync"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/member"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// others asks the other members on behalf of the server.
type others struct {
	self  ring.NodeID
	ring  *member.View
	calls *call.Calls
	state *nodestate.Node
}

// askAll runs ask for all other members at once, and yields the answers as they arrive.
func (o *others) askAll(ctx context.Context, ask func(context.Context, ring.NodeID) (answer []byte, ok bool)) iter.Seq2[ring.NodeID, []byte] {
	type result struct {
		from   ring.NodeID
		answer []byte
		ok     bool
	}
	return func(yield func(ring.NodeID, []byte) bool) {
		r := o.ring.Load()
		if r == nil {
			return
		}
		var asking sync.WaitGroup
		defer asking.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		results := make(chan result, len(r.Members))
		for i := range r.Members {
			asking.Go(func() {
				got := result{from: r.Members[i].ID}
				if got.from != o.self {
					got.answer, got.ok = ask(ctx, got.from)
				}
				results <- got
			})
		}
		for range r.Members {
			if got := <-results; got.ok && !yield(got.from, got.answer) {
				return
			}
		}
	}
}

// awaitReach returns how a member can be reached. After a start it waits until that is known, or ctx ends.
func (o *others) awaitReach(ctx context.Context, id ring.NodeID) quorum.Reach {
	for changed := o.state.ReachChanged(); o.state.ReachOf(id) == quorum.Unknown; changed = o.state.ReachChanged() {
		select {
		case <-changed:
		case <-ctx.Done():
			return quorum.Unknown
		}
	}
	return o.state.ReachOf(id)
}
