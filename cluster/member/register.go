package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
)

// register is the node's part in deciding which ring is next: its vote, and the changes that it
// proposes. See package consensus.
type register struct {
	*shared
	addresses *addresses
	fence     *fence
	adopt     func(*ring.Ring) error

	acceptor *consensus.Acceptor
	proposer *consensus.Proposer
}

// ErrMajority says that there is nothing to recover.
var ErrMajority = errors.New("a majority of the voters answers: there is nothing to recover; remove a node that is dead with `kvstore cluster remove NODE`")

// open loads what the node has promised as a voter. A directory that should have promises and has
// none continues in a new incarnation, because nothing tells what the present one has promised.
func (g *register) open(known *ring.Ring, now hlc.Timestamp) error {
	file := datadir.Register{Dir: g.dir}
	o := consensus.AcceptorOptions{Self: g.id.Node, Incarnation: g.id.Incarnation, Store: file, Ring: g.ring.Load, Adopt: g.adopt, Recent: &g.recent}
	a, fresh, err := consensus.NewAcceptor(o)
	if errors.Is(err, consensus.ErrState) {
		g.log.Error().Err(err).Msg("the promises of the node as a voter are lost")
		fresh, err = true, file.Remove()
	}
	if err != nil {
		return err
	}
	if fresh && (known != nil || g.ring.lost) {
		if known == nil || known.Member(g.id.Node).Incarnation == g.id.Incarnation {
			g.log.Warn().Str("file", datadir.RegisterName).Msg("the directory lacks a file: the node continues under a new incarnation")
			g.id.Renew(now)
			if err := g.dir.SaveIdentity(*g.id); err != nil {
				return err
			}
		}
		o.Incarnation = g.id.Incarnation
		if a, _, err = consensus.NewAcceptor(o); err != nil {
			return err
		}
	}
	g.acceptor = a
	g.proposer = consensus.NewProposer(consensus.Options{
		Self: g.id.Node, Ring: g.ring.Load, Adopt: g.adopt, Ask: g.ask, Random: datadir.Random64, Logger: g.log,
		Recent: &g.recent,
	})
	g.calls.Handle(call.Consensus, g.serve)
	return nil
}

// adopting prepares the voter for a ring that is about to be adopted.
func (g *register) adopting(r *ring.Ring) error { return g.acceptor.Adopting(r) }

// ask implements consensus.Options.Ask. A node that is about to join is no peer yet, so it gets its
// ring at its address.
func (g *register) ask(ctx context.Context, m *ring.Member, body []byte) ([]byte, error) {
	if m.ID == g.id.Node {
		return g.acceptor.Handle(body)
	}
	if g.calls.Connected(m.ID) || !consensus.IsLearn(body) {
		return g.calls.Ask(ctx, m.ID, call.Consensus, body)
	}
	at := g.addresses.of(*m)
	return g.calls.AskAt(ctx, at.Name, at.RPC, call.Consensus, body)
}

// serve answers a request of the register. Only members that are let in get votes. A copy of a
// directory must not have the ring name it in place of the node that lives.
func (g *register) serve(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	if rpc.IsCaller(from) && !consensus.IsLearn(body) {
		return nil, fmt.Errorf("%w: only members change the ring", ErrRefused)
	}
	return g.acceptor.Handle(body)
}

// change replaces the ring by what f makes of it; see Member.Change.
func (g *register) change(ctx context.Context, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error) {
	if g.ring.Load() == nil {
		return nil, consensus.ErrNoRing
	}
	r, err := g.proposer.Change(ctx, func(r *ring.Ring) (*ring.Ring, error) {
		next, err := f(r)
		if err == nil {
			err = g.catchUp(r, next)
		}
		return next, err
	})
	if errors.Is(err, consensus.ErrNoMajority) && slices.Equal(g.ring.Load().Voters(), []ring.NodeID{g.id.Node}) {
		err = fmt.Errorf("%w; %s is the only voter, and its directory is a copy or has lost a file: make sure that the original stays stopped, then run kvstore cluster recover --force", err, g.o.Self.Name)
	}
	return r, err
}

// catchUp precedes the proposal of the next ring. It brings the members up to date that get their vote by it.
func (g *register) catchUp(r, next *ring.Ring) error {
	hasWaited := func(id ring.NodeID) bool { return r.Member(id) != nil && r.Member(id).State == ring.Joining }
	if newVoters, _ := next.CountVoters(hasWaited); newVoters > 0 {
		if err := g.o.CatchUp(r); err != nil {
			return fmt.Errorf("%w: %w", consensus.ErrNoMajority, err)
		}
	}
	return nil
}

// recover makes the members that answer this node the whole cluster; see Member.Recover.
func (g *register) recover(ctx context.Context) error {
	_, err := g.change(ctx, func(r *ring.Ring) (*ring.Ring, error) { return r, nil })
	if err == nil {
		return ErrMajority
	}
	if !errors.Is(err, consensus.ErrNoMajority) {
		return err
	}
	left := g.answering(ctx, g.ring.Load().Voters())
	if !slices.Contains(left, g.id.Node) {
		return fmt.Errorf("node %s has no vote itself; recover at one of those that hold data", g.o.Self.Name)
	}
	r, err := g.proposer.Force(ctx, left, func(r *ring.Ring) (*ring.Ring, error) {
		next, _, err := ring.Recover(r, left)
		for _, id := range left {
			if incarnation, known := g.incarnation(id); known && err == nil {
				next, err = ring.Incarnate(next, id, incarnation, g.addresses.of(*next.Member(id)))
			}
		}
		return next, err
	})
	if err != nil {
		return err
	}
	g.log.Warn().Uint64("generation", r.Generation).Uint64("epoch", uint64(r.Epoch)).Int("members", len(left)).
		Msg("the cluster was recovered by force: all other members are removed")
	return nil
}

// incarnation returns the incarnation in which a member runs.
func (g *register) incarnation(id ring.NodeID) (incarnation uint64, known bool) {
	if id == g.id.Node {
		return g.id.Incarnation, true
	}
	return g.fence.incarnation(id)
}

// answering returns the members that answer now, this node among them. A connection proves less: it
// may stand for a while after its node has gone.
func (g *shared) answering(ctx context.Context, members []ring.NodeID) (left []ring.NodeID) {
	errs := make([]error, len(members))
	var wg sync.WaitGroup
	for i, id := range members {
		wg.Go(func() { _, errs[i] = g.calls.Ask(ctx, id, call.Ring, nil) })
	}
	wg.Wait()
	for i, id := range members {
		if errs[i] == nil {
			left = append(left, id)
		}
	}
	return left
}
