package node

import (
	"context"
	"fmt"

	"kvstore/cluster/coordinator"
	"kvstore/cluster/gossip"
	"kvstore/cluster/hints/handoff"
	"kvstore/cluster/member"
	"kvstore/cluster/merkle"
	"kvstore/cluster/merkle/clearance"
	"kvstore/cluster/node/doubling"
	"kvstore/cluster/node/transition"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/storage/plural"
)

// openMember builds the node's part in the ring. The node may begin a new incarnation.
func (n *Node) openMember(store engine.Store, found opened) (err error) {
	o := &n.o
	n.Members, err = member.Open(member.Options{
		Self: gossip.Meta{Name: o.Name, DC: o.DC, Rack: o.Rack, Weight: o.Weight, Client: o.Client, Gossip: o.AnnounceGossip},
		Ring: ring.Options{ClusterName: o.ClusterName, Partitions: o.Partitions, N: o.Replication.N, PerDC: o.Replication.PerDC,
			// With a fixed number of partitions, the preference follows in a later ring.
			Follows: o.AutoPartitions, OnePrimary: o.AutoPartitions && o.PreferPrimary, Profile: o.Profile.Own, Agreement: n.firstAgreement()},
		AdmitProfile: o.Profile.Admit,
		CatchUp:      n.spreadRegistries,
		Grow:         func(ctx context.Context, q int) error { return n.Doubling.Grow(ctx, q) },
		Gossip:       gossip.Options{Bind: o.Gossip, Transport: o.Testing.GossipTransport, Stretch: o.Testing.GossipStretch, Lookup: o.Lookup, Starved: n.isStarved},
		Join:         o.Join, InitialSize: o.InitialSize, AwaitCommit: o.AwaitCommit, KeptOut: o.KeptOut, ListenFirst: o.ListenFirst, Prepare: n.prepareToJoin, Founding: n.Upgrade.Found,
		Key: n.key, Secrets: n.secrets, Unsecured: o.RejectUnauthenticated,
		Dir: n.dir, ID: &n.id, View: n.ring, Began: n.began, Now: o.Now, Clock: n.clock, Store: store, Replica: n.Replica,
		Calls: n.calls, Reach: n.reach, Work: n.work, Logger: n.log,
	}, found.Found)
	return err
}

// ringData is this node's data, as it follows the ring.
type ringData struct {
	self     ring.NodeID
	ring     *member.View
	owner    *engineOwner
	replica  *replica.Replica
	hub      *pubsub.Hub
	requests *coordinator.Coordinator
	handoff  *handoff.Handoff
	keeper   *merkle.Keeper
	cleared  *clearance.Book
	driver   *transfer.Driver
	doubler  *doubling.Doubler
	prefer   *preference

	transition       *transition.Keeper
	adoptProfile     func(before, r *ring.Ring)
	followStrictKeys func()
	followWithLogs   func(before, r *ring.Ring) error
	adoptWithLogs    func(*ring.Ring)
}

// Appoint implements member.Data.
func (d *ringData) Appoint(before, r *ring.Ring) error {
	if before == nil {
		return nil
	}
	if r.Q < before.Q {
		return fmt.Errorf("the cluster was recovered with %s, and this node has %d: start it with an empty data directory", plural.Of(r.Q, "partition"), before.Q)
	}
	return d.keeper.Appoint(appointed(before, r, d.self, d.requests.State().IsCatchingUp))
}

// Follow implements member.Data.
func (d *ringData) Follow(before, r *ring.Ring) error {
	d.adoptProfile(before, r)
	lost := before == nil && d.owner.emptied
	if lost {
		d.replica.MarkHoldsData()
	}
	if before == nil {
		d.hub.Meet(r.Members)
	} else {
		d.hub.MeetOnly(r.Members)
	}
	if err := d.followWithLogs(before, r); err != nil {
		return err
	}
	// A node that founds a ring alone has missed no write. A node that is in a ring with others may
	// have, although it holds nothing.
	d.requests.SetRing(r, before == nil && len(r.Members) == 1 && !d.replica.HoldsData())
	d.cleared.Follow(r)
	if err := d.keeper.Double(r); err != nil {
		return err
	}
	d.ring.Store(r)
	d.adoptWithLogs(r)
	d.followStrictKeys()
	if err := d.keeper.Load(lost); err != nil {
		return err
	}
	if lost {
		return d.owner.own()
	}
	return nil
}

// resume has requests and anti-entropy go by the ring that the node had before it was started.
func (d *ringData) resume(known *ring.Ring) error {
	if known == nil {
		return nil
	}
	d.adoptProfile(nil, known)
	if err := d.followWithLogs(nil, known); err != nil {
		return err
	}
	d.ring.Store(known)
	d.requests.SetRing(known, false)
	d.adoptWithLogs(known)
	d.cleared.Follow(known)
	if d.owner.emptied {
		d.replica.MarkHoldsData()
	}
	return d.keeper.Load(d.owner.emptied)
}

// Move implements member.Data.
func (d *ringData) Move() {
	d.driver.Wake()
	d.keeper.Appointed()
	d.doubler.Adopted()
	d.prefer.wake()
	d.transition.Adopted()
}

// Abandon implements member.Data. The engine then counts as emptied.
func (d *ringData) Abandon() error {
	if _, err := d.owner.store.DB.Delete(ownerKey()); err != nil {
		return engine.Error(err)
	}
	return engine.Error(d.owner.store.DB.Sync())
}

// IsDispensable implements member.Data. A node without partitions has only copies of transfers, and is no fallback.
func (d *ringData) IsDispensable(r *ring.Ring) bool {
	if !d.replica.HoldsData() {
		return true
	}
	for p := range ring.Partition(r.Q) {
		if r.Holds(p, d.self) {
			return false
		}
	}
	return true
}

// appointed returns the partitions whose copies here have to be filled before they answer reads by
// the ring r:
//
//   - those that r gives this node in the place of a dead one,
//   - those that r leaves to this node because the other node of a transfer is dead. That node may
//     have told a reader of writes that only other replicas have now: writes that were not
//     acknowledged, or that a repair brought there.
//
// lags reports whether this node's copy still lacks writes of the replica whose place it takes. The
// partitions are those of before, which may have missed a doubling.
func appointed(before, r *ring.Ring, self ring.NodeID, lags func(ring.Partition) bool) (ps []ring.Partition) {
	for _, t := range r.Transfers {
		place, unfilled := r.Unfilled(t.Partition)
		takesPlace := t.To == self && unfilled && r.Replicas(t.Partition)[place] == t.To
		if p := before.Enclosing(t.Partition); takesPlace && !before.Holds(p, t.To) {
			ps = append(ps, p)
		}
	}
	isDead := func(id ring.NodeID) bool {
		m := r.Member(id)
		return m == nil || m.State == ring.Removed
	}
	for _, t := range before.Transfers {
		betweenTwo := t.Step != ring.Waiting && t.From != 0 && t.To != 0
		if !betweenTwo || !r.Holds(t.Partition, self) {
			continue
		}
		p := t.Partition
		copying := t.Step == ring.Copying && !before.Holds(p, t.To)
		orphaned := t.To == self && isDead(t.From)
		entered := orphaned && (copying || lags(p))
		back := t.From == self && isDead(t.To) && t.Step == ring.Switched
		if _, unfilled := r.Unfilled(p); (entered || back) && !unfilled {
			ps = append(ps, p)
		}
	}
	return ps
}
