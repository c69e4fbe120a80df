package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/call"
	"kvstore/cluster/coordinator"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// collectionsSince is the protocol version from which nodes can store collections.
const collectionsSince = 8

// collections is what hashes, sets, sorted sets and lists need of a node. It implements
// replica.Format and coordinator.Collections.
//
// An older release takes a collection for a damaged record, so it must never get one. A node stores
// its first collection only while it knows of no such member. Before that it changes the format of
// its directory, which older releases then refuse, and stops speaking their protocol.
type collections struct {
	n       *Node
	adopted atomic.Bool
}

// Allowed implements coordinator.Collections.
func (c *collections) Allowed() error {
	if c.adopted.Load() || c.n.AllSpeak(collectionsSince) {
		return nil
	}
	return coordinator.ErrOldMember
}

// Adopted implements replica.Format.
func (c *collections) Adopted() bool { return c.adopted.Load() }

// Adopt implements replica.Format.
func (c *collections) Adopt() error {
	c.awaitMembers()
	if err := c.Allowed(); err != nil {
		return err
	}
	if err := c.n.dir.AdoptCollections(); err != nil {
		return err
	}
	if !c.adopted.Swap(true) {
		c.n.log.Info().Msg("the node stores its first collection: releases without collections cannot use its directory or connect to it any more")
	}
	return nil
}

// awaitMembers gives a node that has just started a moment to meet members that may be old.
func (c *collections) awaitMembers() {
	n := c.n
	unmet := func(m ring.Member) bool {
		return m.ID != n.id.Node && n.calls.Speaks(m.ID) == 0 && n.coord.ReachOf(m.ID) == coordinator.Unknown
	}
	for until := time.Now().Add(call.UpWithin); time.Now().Before(until); {
		if r := n.ring.Load(); r == nil || !slices.ContainsFunc(r.Members, unmet) || !c.pause(call.UpWithin/50) {
			return
		}
	}
}

// oldest implements rpc.Options.Oldest.
func (c *collections) oldest() uint16 {
	if c.adopted.Load() {
		return collectionsSince
	}
	return rpc.Oldest
}

// Go implements coordinator.Collections. At a node that shuts down, fn runs with an ended context.
func (c *collections) Go(deadline time.Time, fn func(context.Context)) {
	ctx, cancel := context.WithDeadline(c.n.work.Context(), deadline)
	if !c.n.work.TryGo(func() { defer cancel(); fn(ctx) }) {
		cancel()
		go fn(ctx)
	}
}

// AskElements implements coordinator.Collections.
func (c *collections) AskElements(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	return c.n.calls.Ask(ctx, to, call.Elements, request)
}

// AskQuery implements coordinator.Collections.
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
		err := n.replica.Sweep(func() bool { return c.pause(sweepPause) && !n.replica.Pressed() })
		if err != nil && !failed {
			n.log.Warn().Err(err).Msg("the pages of deleted collections cannot be removed yet")
		}
		failed = err != nil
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
