package node

import (
	"context"
	"errors"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/merkle"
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
// the same users, functions and flushes, and know up to when each partition is collected.
type introduction struct {
	n        *Node
	id       ring.NodeID
	steps    []func(context.Context, ring.NodeID) error // those that have not succeeded yet
	horizons *merkle.Introduction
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
	return errors.Join(err, in.horizons.Run(ctx))
}

// introduce lets requests use a node that has just been connected, once it is introduced.
func (n *Node) introduce(id ring.NodeID, connection uint64) {
	registries := func(_ context.Context, id ring.NodeID) error { return n.exchangeRegistries(id) }
	in := &introduction{n: n, id: id, horizons: n.keeper.NewIntroduction(id)}
	in.steps = append(in.steps, n.remover.Greet, n.gate.Meet, registries, n.member.Recall, n.keyspace.Meet)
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
				n.keeper.PeerUp(id)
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
		if n.state.ReachOf(m.ID) == quorum.Unknown {
			return true
		}
		isConnected, isIntroduced = isConnected || n.rpc.Connected(m.ID), isIntroduced || n.reach.Usable(m.ID)
	}
	return isConnected && !isIntroduced
}
