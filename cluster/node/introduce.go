package node

import (
	"context"
	"errors"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/merkle"
	"kvstore/cluster/node/greeting"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

const (
	// introduceWithin bounds an attempt. It also bounds how long another node, which is connected
	// and does not answer, keeps a new connection from being used.
	introduceWithin = 5 * time.Second
	// The time between attempts grows from introduceAgain to introduceSeldom.
	introduceAgain, introduceSeldom = 100 * time.Millisecond, 2 * time.Second
)

// introduction is what two nodes exchange before requests use their connection. Afterwards both have
// the same users, functions, flushes and CLIENT PAUSE, and know up to when each partition is collected.
type introduction struct {
	n        *Node
	id       ring.NodeID
	steps    []func(context.Context, ring.NodeID) error // those that have not succeeded yet
	horizons *merkle.Introduction
}

// openGreeter connects package greeting to the node.
func (n *Node) openGreeter() {
	n.greeter = greeting.NewGreeter(greeting.Options{
		Ask: n.calls.Ask, Handle: n.serveTopic,
	})
	n.calls.Handle(call.Greeting, n.greeter.Serve)
}

// serveTopic answers a request of a greeting. It leaves out the horizons while serveAntiEntropy would wait for
// all members, because their greetings would occupy all handlers of calls.
func (n *Node) serveTopic(ctx context.Context, from ring.NodeID, method call.Method, request []byte) ([]byte, error) {
	if method == call.AntiEntropy && n.notices.Acquaintance() != pubsub.Met {
		return nil, op.ErrNotReady
	}
	return n.calls.Serve(ctx, from, method, request)
}

// topics returns what the greeting compares. Those whose handlers may wait come last.
func (in *introduction) topics() []greeting.Topic {
	n := in.n
	return []greeting.Topic{
		{Method: call.Users, Open: n.Users.Greet},
		{Method: call.ClientPause, Open: n.ClientPause.Greet},
		{Method: call.Prefixes, Open: n.prefixes.Greet},
		{Method: call.Settings, Open: n.Settings.Greet}, // so a node that returns evicts nothing by an old policy
		{Method: call.Protected, Open: n.Cache.Greet},
		{Method: call.Functions, Open: n.Functions.Greet},
		{Method: call.Recall, Open: n.Members.Greet},
		{Method: call.Flushed, Open: n.Keyspace.Greet},
		{Method: call.Cleared, Open: n.cleared.Greet, Optional: true},
		{Method: call.AntiEntropy, Open: in.horizons.Greet, Optional: true}, // attempt asks for the missing horizons
	}
}

// attempt continues at the step that has failed last.
func (in *introduction) attempt() (err error) {
	ctx, cancel := context.WithTimeout(in.n.work.Context(), introduceWithin)
	defer cancel()
	for len(in.steps) > 0 && err == nil {
		if err = in.steps[0](ctx, in.id); err == nil {
			in.steps = in.steps[1:]
		}
	}
	if err != nil && !call.IsClockRefusal(err) {
		return err
	}
	in.n.notices.awaitMet(ctx)
	in.n.greeter.AwaitQueued(ctx) // so that the introductions share their requests for horizons
	if err == nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return errors.Join(err, in.horizons.Run(ctx))
}

// introduce lets requests use a node that has just been connected, once it is introduced.
func (n *Node) introduce(id ring.NodeID, connection uint64) {
	in := &introduction{n: n, id: id, horizons: n.Repair.NewIntroduction(id)}
	in.steps = append(in.steps, n.remover.Greet, n.Upgrade.Meet, n.greeter.New(in.topics()).Run)
	n.work.TryGo(func() {
		began, compared := time.Now(), false
		backoff := work.Backoff{Least: introduceAgain, Most: introduceSeldom}
		for n.rpc.Connected(id) && n.work.Err() == nil {
			err := in.attempt()
			enough := err == nil || errors.Is(err, merkle.ErrNotNotified) && time.Since(began) >= introduceWithin
			// A refusal for clock skew applies to requests as well. They have to be refused too, so
			// that the node with the wrong clock notices.
			if (enough || errors.Is(err, merkle.ErrRefused)) && !n.reach.Introduced(id, connection) {
				return
			}
			if enough && !compared {
				n.Repair.PeerUp(id)
				n.strict.Wake()
				compared = true
			}
			if err == nil {
				return
			}
			joined := n.ring.Joined()
			if n.ring.Load() != nil {
				joined = nil
			}
			select {
			case <-n.work.Done():
			case <-joined:
			case <-time.After(backoff.Next()):
			}
		}
	})
}

// awaitsIntroduction reports whether none of this node's connections is introduced, or a member may still turn out
// to be up. After a start that takes seconds if another member is silent.
func (n *Node) awaitsIntroduction(r *ring.Ring) bool {
	isConnected, isIntroduced := false, false
	for _, m := range r.Members {
		if m.ID == n.id.Node || m.State == ring.Removed {
			continue
		}
		if n.Coordination.ReachOf(m.ID) == quorum.Unknown {
			return true
		}
		isConnected, isIntroduced = isConnected || n.rpc.Connected(m.ID), isIntroduced || n.reach.Usable(m.ID)
	}
	return isConnected && !isIntroduced
}
