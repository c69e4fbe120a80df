package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/lag"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
)

// notices connects the hub of package pubsub with the keys of this node.
type notices struct {
	*pubsub.Hub
	n         *Node
	readable  *lag.Readable
	deadlines atomic.Bool   // expired keys are wanted
	wanted    chan struct{} // holds a token after deadlines was set
}

// expireEvery is how often a node looks for expired keys while they are wanted.
const expireEvery = 100 * time.Millisecond

// Hub returns the node's part of publish/subscribe.
func (n *Node) Hub() *pubsub.Hub { return n.notices.Hub }

func newNotices(n *Node) *notices {
	s := &notices{n: n, readable: n.newReadable(), wanted: make(chan struct{}, 1)}
	s.Hub = pubsub.New(pubsub.Options{
		Self: n.id.Node, EndTurn: n.commits.endTurn, Demand: s.demand, Living: s.living, Readable: s.readableAt,
		Send: func(to ring.NodeID, m *wire.Message) error {
			return n.rpc.Send(to, rpc.Foreground, m)
		},
		IsApart: func(id ring.NodeID) bool {
			r := n.ring.Load()
			return r != nil && r.AreApart(n.id.Node, id)
		},
		ClientOf: func(request uint64) uint64 { return n.coord.ClientOf(request) },
	})
	n.replica.SetObserver(s)
	return s
}

// living returns the nodes that gossip knows as alive.
func (s *notices) living() (ids []ring.NodeID) {
	for _, m := range s.n.member.Gossip().Members() {
		if m.Alive {
			ids = append(ids, m.NodeID)
		}
	}
	return ids
}

// readableAt implements pubsub.Options.Readable.
func (s *notices) readableAt(ctx context.Context) func(ring.NodeID) time.Time {
	upTo, r := s.readable.UpTo(ctx), s.n.ring.Load()
	return func(id ring.NodeID) time.Time {
		if !r.AreDistant(s.n.id.Node, id) {
			return time.Now() // it has left the ring
		}
		return upTo[r.Member(id).DC]
	}
}

func (s *notices) demand(d pubsub.Demand) {
	s.n.state.SetNotifies(d.Writes)
	s.n.replica.ObserveStores(d.Stores)
	s.n.replica.ObserveDeadlines(d.Deadlines)
	if s.deadlines.Store(d.Deadlines); d.Deadlines {
		select {
		case s.wanted <- struct{}{}:
		default:
		}
	}
}

// Expired implements replica.Observer. All replicas follow the deadlines, so that each can take
// over at once. Only the first one reports them.
func (s *notices) Expired(k replica.Key, confirmed bool) {
	if s.n.state.IsFirst(k.Token) {
		s.Hub.Expired(k, confirmed)
	}
}

// confirm asks other replicas about the keys that this node is about to report.
func (s *notices) confirm(due []replica.Due) {
	var reads sync.WaitGroup
	for i := range due {
		if d := &due[i]; s.ReportsExpired() && s.n.state.IsFirst(d.Key.Token) {
			reads.Add(1)
			s.n.coord.ConfirmExpiry(d.Key, d.Deadline, func(confirmed bool) {
				d.Confirmed = confirmed
				reads.Done()
			})
		}
	}
	s.n.EndTurn()
	reads.Wait()
}

// peerUp exchanges interest with a node that has connected.
func (s *notices) peerUp(id ring.NodeID) {
	if n := s.n; n.wired.wait(n.work.Done()) {
		s.PeerUp(id)
		n.EndTurn()
	}
}

// awaitMet waits until the hub knows what other nodes want to hear, or until ctx ends. Both sides of
// an introduction wait for it, so that this node runs no write whose events it would not publish.
func (s *notices) awaitMet(ctx context.Context) {
	select {
	case <-s.Met():
	case <-ctx.Done():
	}
}

func (s *notices) start() {
	s.n.work.Go(func() { s.Run(s.n.work.Context()) })
	s.n.work.Go(func() { s.SendDelayed(s.n.work.Context()) })
	s.n.work.Go(s.reportExpired)
}

// reportExpired reports expired keys until the node ends.
func (s *notices) reportExpired() {
	n := s.n
	for {
		var due <-chan time.Time
		wanted := s.wanted
		if s.deadlines.Load() {
			due, wanted = time.After(expireEvery), nil
		}
		select {
		case <-n.work.Done():
			return
		case <-wanted:
		case <-due:
		}
		err := n.replica.ReportExpired(s.confirm, func() bool {
			for n.EndTurn(); s.Congested() && n.work.Err() == nil; {
				time.Sleep(time.Millisecond)
			}
			return n.work.Err() == nil
		})
		if n.work.Jobs.Note("reporting expired keys", err); err != nil {
			n.log.Warn().Err(err).Msg("some expired keys are not reported")
		}
	}
}
