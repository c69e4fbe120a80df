package member

import (
	"context"
	"fmt"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/op"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/config/profile"
)

// Member is this node as a member of the ring. Its methods may be called concurrently, except for
// those that begin and end it.
type Member struct {
	*shared
	data   Data            // set by Resume
	rpc    Transport       // set by SetTransport
	gossip *gossip.Members // set by StartGossip

	addresses *addresses
	fence     *fence
	rollback  *rollback
	admission *admission
	register  *register
	founder   *founder
	joiner    *joiner
	freeze    *freeze
	fetcher   *fetcher
	planned   *planned
}

// shared is what all parts of a Member use.
type shared struct {
	o      Options
	self   ring.NodeID
	id     *datadir.Identity
	dir    datadir.Dir
	ring   *View
	recent ring.Recent // has each ring before the View does
	calls  *call.Calls
	work   *work.Group
	log    zerolog.Logger
	ending *ending
}

// meta is what this node says of itself.
func (m *shared) meta() gossip.Meta {
	self := m.o.Self
	self.NodeID, self.Incarnation = m.id.Node, m.id.Incarnation
	if r := m.ring.Load(); r != nil {
		self.ClusterID, self.Generation, self.Epoch, self.RingHash = r.ClusterID, r.Generation, r.Epoch, r.Hash()
	}
	return self
}

// admitProfile has the process end unless the node may go on in a ring with a profile.
func (m *shared) admitProfile(p profile.Profile) error {
	err := m.o.AdmitProfile(p)
	if err != nil {
		m.ending.giveUp(err)
	}
	return err
}

// Open builds the parts and loads what they keep on disk. It may give Options.ID a new incarnation.
func Open(o Options, found Found) (*Member, error) {
	s := &shared{o: o, self: o.ID.Node, id: o.ID, dir: o.Dir, ring: o.View, calls: o.Calls, work: o.Work, log: o.Logger, ending: newEnding()}
	m := &Member{shared: s, addresses: newAddresses(), fence: newFence(s), planned: &planned{shared: s}}
	m.fetcher = newFetcher(&fetcher{shared: s, adopt: m.adopt})
	m.admission = &admission{shared: s, isDispensable: func(r *ring.Ring) bool { return m.data.IsDispensable(r) }, fence: m.fence, newerRing: m.fetcher.newerRing}
	m.rollback = &rollback{shared: s}
	if err := m.rollback.open(found.Reserved, found.Filled); err != nil {
		return nil, err
	}
	m.rollback.handle()
	m.founder = &founder{shared: s, admission: m.admission, adopt: m.adopt, calledFrom: make(chan string, 1)}
	if err := m.founder.open(); err != nil {
		return nil, err
	}
	m.register = &register{shared: s, addresses: m.addresses, fence: m.fence, adopt: m.adopt}
	if err := m.register.open(found.Ring, m.now()); err != nil {
		return nil, err
	}
	m.freeze = &freeze{shared: s, change: m.register.change, await: m.fetcher.await}
	m.freeze.handle()
	reclaimer := &reclaimer{shared: s, abandon: func() error { return m.data.Abandon() }, fence: m.fence, founder: m.founder}
	reclaimer.handle()
	adder := &adder{shared: s, freeze: m.freeze, reclaimer: reclaimer, change: m.register.change}
	adder.handle()
	m.joiner = &joiner{shared: s, founder: m.founder, reclaimer: reclaimer, adopt: m.adopt}
	return m, nil
}

// now returns the physical time.
func (m *shared) now() hlc.Timestamp { return hlc.FromTime(m.o.Now()) }

// Self returns this node as a member.
func (m *Member) Self() ring.Member { return memberOf(m.meta()) }

// Gossip returns the node's gossip, which is nil before StartGossip. The caller closes it.
func (m *Member) Gossip() *gossip.Members { return m.gossip }

// Located returns a member with the addresses that it has now, which the ring may not have yet.
func (m *Member) Located(other ring.Member) ring.Member { return m.addresses.of(other) }

// Change replaces the ring by what f makes of it; see consensus.Proposer.Change. If f fails with
// ring.ErrOutgrown, it runs again after the doublings.
func (m *Member) Change(ctx context.Context, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error) {
	return m.register.growing(ctx, func() (*ring.Ring, error) { return m.register.change(ctx, f) })
}

// Recover makes the members that answer the whole cluster. It fails with ErrMajority if there is no
// need. All others are removed, and refused when they come back. If they live, there are two clusters from then on.
func (m *Member) Recover(ctx context.Context) error { return m.register.recover(ctx) }

// Refused delivers at most one reason for which the process has to end. It wraps ErrRefused, ErrOldPlace, ErrRejoin,
// ErrPlaceTaken or ErrNoPart.
func (m *Member) Refused() <-chan error { return m.ending.reasons }

// Rejected reports whether there is such a reason.
func (m *Member) Rejected() bool { return m.ending.rejected.Load() }

// Rejoins reports whether the reason is ErrRejoin.
func (m *Member) Rejoins() bool { return m.ending.rejoins.Load() }

// NewerRing has the node fetch the ring of another node, which has a higher epoch.
func (m *Member) NewerRing(id ring.NodeID, epoch ring.Epoch) { m.fetcher.newerRing(id, epoch) }

// Await waits until this node goes by a ring of an epoch (see quorum.EpochOf) that another
// node has.
func (m *Member) Await(ctx context.Context, from ring.NodeID, epoch ring.Epoch) (*ring.Ring, error) {
	return m.fetcher.await(ctx, from, epoch)
}

// PlannedTransfers returns how many transfers the last plan gave this node.
func (m *Member) PlannedTransfers() int { return int(m.planned.transfers.Load()) }

// TellTrace tells the other members how far this node is.
func (m *Member) TellTrace() { m.rollback.tell() }

// Greet returns the request of call.Recall, which compares what this node and another one remember of
// each other. Requests may use a connection only after finish has taken the answer, and returned nil.
func (m *Member) Greet(id ring.NodeID) (request []byte, finish func(context.Context, []byte) error) {
	return m.rollback.of(id).append(nil), func(_ context.Context, answer []byte) error { return m.rollback.recall(id, answer) }
}

// Ready returns nil once the node has a ring, and otherwise what it waits for.
func (m *Member) Ready() error {
	if m.ring.Load() != nil {
		return nil
	}
	why := m.gossip.Obstacle()
	if out, _ := m.gossip.KeptOut(); out == "" && m.joiner.obstacle.Load() != nil {
		why = *m.joiner.obstacle.Load()
	}
	if why != "" {
		return fmt.Errorf("%w: %s", op.ErrNotReady, why)
	}
	return op.ErrNotReady
}
