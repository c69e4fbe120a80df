package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/call"
	"kvstore/cluster/datadir"
	"kvstore/cluster/engine"
	"kvstore/cluster/hlc"
	"kvstore/cluster/memberkey"
	"kvstore/cluster/membership"
	"kvstore/cluster/op"
	"kvstore/cluster/reach"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/work"
)

// ringMember is this node as a member of the ring: how it joins, which ring it goes by, how the
// ring changes, and which nodes it admits.
//
//	joiner, founder, reclaimer   bring a node without a ring into one
//	adder, freeze                add other nodes that ask to join
//	register                     decides with the other voters which ring is next
//	fetcher, announcer           spread rings, and tell the ring where this node is
//	admission, fence, rollback   refuse nodes that have no part, old incarnations and old directories
//
// adopt (ring_adopt.go) makes a chosen ring that of the node. start and stop (ring_start.go) begin
// and end the parts.
type ringMember struct {
	o       *Options
	log     zerolog.Logger
	began   time.Time // when the process was started
	dir     datadir.Dir
	id      *datadir.Identity // does not change once the member is open
	ring    *ringState
	clock   *hlc.Clock
	store   engine.Store
	replica *replica.Replica
	calls   *call.Calls
	reach   *reach.Monitor
	work    *work.Group
	key     *memberkey.Key      // nil with a secret
	data    *ringData           // set before the first ring is adopted
	rpc     Transport           // set by setTransport
	rpcAddr string              // at which other nodes reach rpc; set by setTransport
	gossip  *membership.Members // set by startGossip

	ending    *ending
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

// opened is what a start finds in the directory.
type opened struct {
	known    *ring.Ring    // nil if the directory has none
	reserved hlc.Timestamp // up to which the clock may have issued timestamps
	how      datadir.Move  // how the directory came to its location
	reborn   bool          // the directory may have lost its last writes
	fresh    bool          // the directory is new
	filled   bool          // the directory is new, or the other replicas fill it
}

// open builds the parts and loads what they keep on disk. The node may begin a new incarnation.
func (m *ringMember) open(found opened) error {
	self := m.id.Node
	m.addresses = newAddresses()
	m.fence = newFence(&fence{self: self, began: m.began, store: m.store, connected: m.calls.Connected, state: m.reach.State, name: m.ring.name, log: m.log})
	m.fetcher = newFetcher(&fetcher{self: self, ring: m.ring, meta: m.meta, calls: m.calls, adopt: m.adopt, work: m.work, log: m.log})
	m.admission = &admission{
		self: self, ring: m.ring, fence: m.fence, key: m.key, ending: m.ending, unsecured: m.o.RejectUnauthenticated, joins: len(m.o.Join) > 0, newerRing: m.fetcher.newerRing,
	}
	m.rollback = &rollback{
		dir: m.dir, id: m.id, ring: m.ring, store: m.store, calls: m.calls, kept: m.clock.Kept, ending: m.ending, proved: func() { m.data.handoff.Wake() }, work: m.work, log: m.log,
	}
	if err := m.rollback.open(found.reserved, found.how, found.filled); err != nil {
		return err
	}
	m.rollback.handle()
	m.founder = &founder{
		self: self, o: m.o, dir: m.dir, ring: m.ring, meta: m.meta, calls: m.calls, admission: m.admission, adopt: m.adopt, ending: m.ending, log: m.log,
	}
	if err := m.founder.open(); err != nil {
		return err
	}
	m.register = &register{
		dir: m.dir, id: m.id, name: m.o.Name, ring: m.ring, addresses: m.addresses, fence: m.fence, calls: m.calls, rollback: m.rollback, adopt: m.adopt, log: m.log,
	}
	if err := m.register.open(found.known, m.now()); err != nil {
		return err
	}
	m.freeze = &freeze{
		self: self, name: m.o.Name, dir: m.dir, began: m.began, ring: m.ring, replica: m.replica, state: m.reach.State,
		change: m.register.change, calls: m.calls, work: m.work, log: m.log,
	}
	m.freeze.handle()
	reclaimer := &reclaimer{
		dir: m.dir, id: m.id, ring: m.ring, clock: m.clock, now: m.now, meta: m.meta,
		store: m.store, replica: m.replica, calls: m.calls, fence: m.fence, founder: m.founder, ending: m.ending,
	}
	reclaimer.handle()
	adder := &adder{self: self, ring: m.ring, replica: m.replica, calls: m.calls, freeze: m.freeze, reclaimer: reclaimer, change: m.register.change}
	adder.handle()
	m.joiner = &joiner{
		self: self, partitions: m.o.Partitions, waits: m.o.AwaitCommit, keptOut: m.o.KeptOut, ring: m.ring, clock: m.clock, meta: m.meta, calls: m.calls,
		founder: m.founder, reclaimer: reclaimer, adopt: m.adopt, ending: m.ending, work: m.work, log: m.log,
	}
	m.planned = &planned{self: self, dir: m.dir, log: m.log}
	return nil
}

// now returns the physical time.
func (m *ringMember) now() hlc.Timestamp { return hlc.FromTime(m.o.Now()) }

// meta is what this node says of itself.
func (m *ringMember) meta() membership.Meta {
	self := membership.Meta{
		NodeID: m.id.Node, Incarnation: m.id.Incarnation,
		Name: m.o.Name, DC: m.o.DC, Rack: m.o.Rack, Weight: m.o.Weight,
		RPC: m.rpcAddr, Client: m.o.Client, Gossip: m.o.AnnounceGossip,
	}
	if r := m.ring.Load(); r != nil {
		self.ClusterID, self.Generation, self.Epoch, self.RingHash = r.ClusterID, r.Generation, r.Epoch, r.Hash()
	}
	return self
}

// located returns a member with the addresses that it has now, which the ring may not have yet.
func (m *ringMember) located(other ring.Member) ring.Member { return m.addresses.of(other) }

// living returns the nodes that gossip knows as alive.
func (m *ringMember) living() (ids []ring.NodeID) {
	for _, other := range m.gossip.Members() {
		if other.Alive {
			ids = append(ids, other.NodeID)
		}
	}
	return ids
}

// change replaces the ring; see Node.Change.
func (m *ringMember) change(ctx context.Context, f func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error) {
	return m.register.change(ctx, f)
}

// newerRing has the node fetch the ring of another node, which has a higher epoch.
func (m *ringMember) newerRing(id ring.NodeID, epoch ring.Epoch) { m.fetcher.newerRing(id, epoch) }

// await waits until this node goes by a ring of an epoch (see coordinator.EpochOf) that another
// node has.
func (m *ringMember) await(ctx context.Context, from ring.NodeID, epoch ring.Epoch) (*ring.Ring, error) {
	return m.fetcher.await(ctx, from, epoch)
}

// plannedTransfers returns how many transfers the last plan gave this node.
func (m *ringMember) plannedTransfers() int { return int(m.planned.transfers.Load()) }

// outOfDate reports whether the promises and hints of the directory may be out of date.
func (m *ringMember) outOfDate() bool { return m.rollback.isOpen() }

// tellTrace tells the other members how far this node is.
func (m *ringMember) tellTrace() { m.rollback.tell() }

// recall compares what this node and another one remember of each other; see rollback.
func (m *ringMember) recall(ctx context.Context, id ring.NodeID) error {
	return m.rollback.recall(ctx, id)
}

// ready returns nil once the node has a ring, and otherwise what it waits for.
func (m *ringMember) ready() error {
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
