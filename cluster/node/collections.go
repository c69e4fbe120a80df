package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// collections is what hashes, sets, sorted sets and lists need of a node. It implements
// nodestate.Collections.
type collections struct{ n *Node }

// Go implements nodestate.Collections. At a node that shuts down, fn runs with an ended context.
func (c *collections) Go(deadline time.Time, fn func(context.Context)) {
	ctx, cancel := context.WithDeadline(c.n.work.Context(), deadline)
	if !c.n.work.TryGo(func() { defer cancel(); fn(ctx) }) {
		cancel()
		go fn(ctx)
	}
}

// AskElements implements nodestate.Collections.
func (c *collections) AskElements(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	answer, err := c.n.calls.Ask(ctx, to, call.Elements, request)
	if e, ok := errors.AsType[*call.Error](err); ok && e.Text == op.ErrFull.Error() {
		err = fmt.Errorf("node %s: %w", e.Node, op.ErrFull)
	}
	return answer, err
}

// serveElements answers call.Elements.
func (c *collections) serveElements(ctx context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	answer, err := c.n.coord.ServeElements(ctx, from, request)
	if _, use, _ := replica.ParseRequest(request); err == nil && use == replica.AsTarget {
		c.passOn(ctx, from, request, nil)
	}
	return answer, err
}

// passOnWithin bounds how long a part of a collection waits for the other replicas of this data centre.
const passOnWithin = time.Second

// passOn follows each step of a repair that brings elements here. A part from another data centre goes on to the
// replicas beside this one. So they never differ by more than a part, which is all that a local request may have to
// copy. If one misses the part, the end of the repair brings it.
func (c *collections) passOn(ctx context.Context, from ring.NodeID, request, answer []byte) {
	n, r := c.n, c.n.ring.Load()
	k, _, err := replica.ParseRequest(request)
	if err != nil || !r.AreDistant(n.id.Node, from) || !n.Coordination.Filled(k.Token) {
		return
	}
	merge := replica.MergeOf(request, answer)
	if merge == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, passOnWithin)
	defer cancel()
	var asked sync.WaitGroup
	defer asked.Wait()
	for _, id := range r.ReplicasBeside(r.PartitionOf(k.Token), n.id.Node) {
		if n.Coordination.ReachOf(id) > quorum.Down {
			asked.Go(func() { _, _ = c.AskElements(ctx, id, merge) })
		}
	}
}

// AskQuery implements nodestate.Collections.
func (c *collections) AskQuery(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	return c.n.calls.Ask(ctx, to, call.Query, request)
}

const (
	// sweepEvery is how often the node looks for the pages of deleted collections.
	sweepEvery = time.Second
	// sweepPause follows each batch of a sweep, which takes a fraction of it.
	sweepPause = 10 * time.Millisecond
)

// sweep deletes the pages of deleted collections. It returns when the node ends.
func (c *collections) sweep() {
	n := c.n
	for failed := false; c.pause(sweepEvery); {
		err := n.Replica.Sweep(func() bool { return c.pause(sweepPause) && !n.Replica.Pressed() })
		if err != nil && !failed {
			n.log.Warn().Err(err).Msg("the pages of deleted collections cannot be removed yet")
		}
		failed = err != nil
		n.work.Jobs.Note("removing deleted collections", err)
	}
}

// pause returns false if the node ends first.
func (c *collections) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-c.n.work.Done():
		return false
	}
}
