package coordinator

import (
	"context"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// This file has the parts that package node puts around a coordinator: leads, terms, lineage and turns. Their calls
// reach the other node at once, and never fail.

// callPause is the time between two looks at calls that are under way.
const callPause = 100 * time.Microsecond

// addRealOptions sets the options that every real node has.
func (n *testNode) addRealOptions(o *Options) {
	o.LeadsDue = func() {
		n.cluster.calls.Add(1)
		n.cluster.asking.Go(func() { defer n.cluster.calls.Add(-1); n.askForLeads() })
	}
	n.keeper = term.NewKeeper(o.Terms, termHost{n}, o.Clock, n.cluster.work, o.Logger)
	o.Elections, o.Collections, o.Lineage, o.LinkBytes = n, n, n, 1<<20
	o.Syncs, o.Batches, o.EndTurn = true, true, n.endTurn
}

// endTurn ends the turn of a request, a message or a timer, unless the test ends the turns itself.
func (n *testNode) endTurn() {
	if !n.cluster.batchesByHand.Load() {
		n.TryRunBatches()
	}
	if !n.cluster.syncsByHand.Load() {
		n.SendSyncs()
	}
}

// askForLeads sends the requests that are due, now or later, as package lead does.
func (n *testNode) askForLeads() {
	tc := n.cluster
	stamp, err := n.node.Options.Clock.Now()
	if err != nil {
		tc.t.Error(err)
	}
	a := n.node.Step(owner.Event{Kind: owner.Timer, Stamp: stamp})
	for _, ask := range a.Asks {
		other := tc.nodes[ask.Node]
		if n.node.ReachOf(other.id) == quorum.Down {
			silence := slices.Repeat([]owner.Answer{owner.Used}, len(ask.Partitions))
			n.node.Step(owner.Event{Kind: owner.Answered, Node: ask.Node, Request: &ask.Request, Answers: silence})
			continue
		}
		if other.ignoresAsks.Load() {
			continue
		}
		answers, unfinished, err := other.GiveLead(n.id, &ask.Request)
		if err != nil {
			tc.t.Error(err)
		}
		if other.node.View().Epoch > ask.Epoch {
			tc.noteNewerRing(n.id, other.id)
		}
		for _, w := range unfinished {
			n.Merge(replica.Key{Token: ring.TokenOf(w.DB, w.Key), DB: w.DB, Name: w.Key}, w.Object, func(err error) {
				if err != nil {
					tc.t.Error(err)
				}
			})
		}
		n.node.Step(owner.Event{Kind: owner.Answered, Node: ask.Node, Request: &ask.Request, Answers: answers})
	}
	if !a.Due.IsZero() {
		select {
		case <-time.After(time.Until(a.Due)):
			n.askForLeads()
		case <-tc.work.Done():
		}
	}
}

func (tc *testCluster) noteNewerRing(heard, has ring.NodeID) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	tc.newerRings = append(tc.newerRings, [2]ring.NodeID{heard, has})
}

// takeOffice gives a node the lead of a partition, and in strict mode a term that is swept, as its first write would.
func (n *testNode) takeOffice(p ring.Partition) {
	n.node.Step(owner.Event{Kind: owner.Wanted, Partition: p})
	n.cluster.asking.Wait()
	if n.node.Options.Defaults.Mode == op.Strict {
		n.cluster.sweeping.Do(func() {
			for _, each := range n.cluster.nodes {
				each.keeper.Start()
			}
		})
		n.Want(p, 0)
		n.cluster.awaitCalls()
		for lead, _ := n.node.Owner.Lead(p); !n.node.Options.Terms.At(p).Tenure(lead).Swept(); {
			time.Sleep(callPause)
		}
	}
}

// awaitCalls waits until no node asks for a lead or a term, or until the test has to deliver a message or a ring. It
// reports whether a message is under way.
func (tc *testCluster) awaitCalls() bool {
	for {
		idle := tc.calls.Load() == 0
		tc.mu.Lock()
		sent, needsRing := len(tc.queue) > 0, len(tc.newerRings) > 0
		tc.mu.Unlock()
		if idle || sent || needsRing {
			return sent
		}
		time.Sleep(callPause)
	}
}

// Want implements nodestate.Elections.
func (n *testNode) Want(p ring.Partition, waiter uint64) {
	n.cluster.calls.Add(1)
	n.keeper.Want(p, waiter)
}

// Go implements nodestate.Collections.
func (n *testNode) Go(deadline time.Time, fn func(context.Context)) {
	n.cluster.work.Go(func() {
		ctx, cancel := context.WithDeadline(n.cluster.work.Context(), deadline)
		defer cancel()
		fn(ctx)
	})
}

// AskElements implements nodestate.Collections.
func (n *testNode) AskElements(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	return n.cluster.nodes[to].ServeElements(ctx, n.id, request)
}

// AskQuery implements nodestate.Collections.
func (n *testNode) AskQuery(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	return n.cluster.nodes[to].ServeQuery(ctx, n.id, request)
}

// AskLinks implements nodestate.Lineage.
func (n *testNode) AskLinks(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	return n.cluster.nodes[to].ServeLinks(ctx, n.id, request)
}

// AskWaiver implements nodestate.Lineage.
func (n *testNode) AskWaiver(ctx context.Context, to ring.NodeID, request []byte) error {
	_, err := n.cluster.nodes[to].ServeWaiver(ctx, n.id, request)
	return err
}

// termHost is the term.Host of a node that never fails.
type termHost struct{ n *testNode }

func (termHost) ElectionAdvanced()             {}
func (termHost) Epoch(r *ring.Ring) ring.Epoch { return quorum.EpochOf(r) }

func (h termHost) Ring() *ring.Ring                       { return h.n.node.View().Ring }
func (h termHost) NewerRing(id ring.NodeID, _ ring.Epoch) { h.n.cluster.noteNewerRing(h.n.id, id) }
func (h termHost) AwaitWrites(func(ring.Partition) bool) {
	h.n.node.Options.Replica.Exclusively(func() {})
}
func (h termHost) Complete(p ring.Partition) bool       { return h.n.node.Owner.Lacks(p) == 0 }
func (h termHost) Lead(p ring.Partition) (uint32, bool) { return h.n.node.Owner.LeadForTerm(p) }

func (h termHost) ChangedSince(p ring.Partition, e ring.Epoch) bool {
	return h.n.node.ChangedSince(p, e)
}

func (h termHost) Resume(waiters []uint64) {
	h.n.node.Resume(waiters)
	h.n.cluster.calls.Add(-int64(len(waiters)))
}

func (h termHost) Ask(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
	if h.n.node.ReachOf(id) == quorum.Down {
		return nil, op.ErrNoQuorum
	}
	return h.n.cluster.nodes[id].keeper.Serve(ctx, h.n.id, body)
}

// Compare merges the records of another copy into the local one.
func (h termHost) Compare(_ context.Context, p ring.Partition, with ring.NodeID) error {
	for name, record := range h.n.cluster.nodes[with].store.clone().records {
		key, err := replica.KeyOf([]byte(name))
		if strings.HasPrefix(name, "hint") || err != nil || h.Ring().PartitionOf(key.Token) != p {
			continue
		}
		merged := make(chan error, 1)
		h.n.Merge(key, record, func(err error) { merged <- err })
		if err := <-merged; err != nil {
			return err
		}
	}
	return nil
}

func (h termHost) Sweep(ctx context.Context, p ring.Partition, with ring.NodeID) (hlc.Timestamp, error) {
	return term.AllLate, h.Compare(ctx, p, with)
}
