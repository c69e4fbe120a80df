package ring

import (
	"cmp"
	"fmt"
	"slices"

	"kvstore/config/profile"
	"kvstore/storage/plural"
)

// Join returns the ring with m added. With auto, m is Active and its transfers are planned;
// otherwise it is Joining and waits for Commit. If m is a member already, Join returns r.
func Join(r *Ring, m Member, auto bool) (*Ring, error) {
	if known := r.Member(m.ID); known != nil {
		if known.Auto {
			return nil, r.Refusal(m.ID, m.Name)
		}
		if known.State == Removed {
			return nil, fmt.Errorf("%s was removed from the cluster as dead, and its places are being refilled; start it with an empty data directory", known.title())
		}
		return r, nil
	}
	if g, gone := r.GoneAs(m.ID); gone {
		return nil, g.refusal()
	}
	for i := range r.Members {
		if other := &r.Members[i]; other.Name == m.Name && other.State != Removed {
			return nil, fmt.Errorf("the ring has a node named %q already; set node.name", m.Name)
		}
	}
	if len(r.Members) == MaxMembers {
		return nil, fmt.Errorf("the ring has %d members, which is the most", MaxMembers)
	}
	if auto {
		return JoinAll(r, []Member{m})
	}
	d := r.draft()
	d.insert(m, Joining)
	return d.seal()
}

// JoinAll returns the ring with further Active members, and one plan for all of them. Join must
// admit each of them. Without any, JoinAll returns r. It may fail with ErrOutgrown.
func JoinAll(r *Ring, members []Member) (*Ring, error) {
	if len(members) == 0 {
		return r, nil
	}
	d := r.draft()
	for _, m := range members {
		d.insert(m, Active)
	}
	if err := r.checkGrowth(d.Ring); err != nil {
		return nil, err
	}
	if _, err := d.plan(r, nil); err != nil {
		return nil, err
	}
	return d.seal()
}

// insert adds a member.
func (d *draft) insert(m Member, state State) {
	d.Planned, m.State = d.Epoch, state
	at, _ := d.Index(m.ID)
	d.Members = slices.Insert(d.Members, at, m)
}

// GoneAs returns the ring's record of a former member.
func (r *Ring) GoneAs(id NodeID) (g Gone, found bool) {
	at := slices.IndexFunc(r.Gone, func(g Gone) bool { return g.ID == id })
	if at < 0 {
		return Gone{}, false
	}
	return r.Gone[at], true
}

// HasLeft is the phrase by which Refusal says that a member has handed over its data and left.
const HasLeft = "has left the cluster"

// AutoRemoved is the end of the text by which Refusal says that a member was removed automatically.
const AutoRemoved = "was dead for cluster.remove_after, and was removed automatically"

// refusal returns why a former member is refused.
func (g Gone) refusal() error {
	name := cmp.Or(g.Name, "node "+g.ID.String())
	if g.Auto {
		return fmt.Errorf("%s %s", name, AutoRemoved)
	}
	how := HasLeft
	if g.Removed {
		how = "was removed from the cluster as dead"
	}
	return fmt.Errorf("%s %s; start it with an empty data directory to join as a new node", name, how)
}

// Refusal returns why a node may not take part in the cluster, in one line. It returns nil for a
// member that is not removed.
func (r *Ring) Refusal(id NodeID, name string) error {
	m := r.Member(id)
	if m != nil && m.State != Removed {
		return nil
	}
	if m != nil {
		return Gone{ID: id, Name: m.Name, Removed: true, Auto: m.Auto}.refusal()
	}
	if g, gone := r.GoneAs(id); gone {
		return g.refusal()
	}
	return fmt.Errorf("%s %s", cmp.Or(name, "node "+id.String()), NeverJoined)
}

// NeverJoined ends the refusal of a node that the ring does not know. Nodes recognize it, so it never changes.
const NeverJoined = "is no member of the cluster; it has to join first"

// CheckPartitions returns why a node that is configured for q partitions cannot join, or nil if it
// can. Zero accepts the cluster's number.
func (r *Ring) CheckPartitions(q int) error {
	if q == 0 || r.FirstQ() <= q && q <= r.Q {
		return nil
	}
	if r.Follows {
		remedy := "set cluster.partitions to auto"
		if r.Profile == profile.None {
			remedy = "set cluster.profile to redis, or cluster.partitions to auto"
		}
		return fmt.Errorf("the partitions of the cluster follow its nodes, and the node is configured for %d: %s", q, remedy)
	}
	return fmt.Errorf("the cluster has %s and the node is configured for %d; the setting does not change their number: set it to %d", plural.Of(r.Q, "partition"), q, r.Q)
}

// Retire returns the ring without a Leaving or Removed member that holds nothing. Gone remembers
// the member.
func Retire(r *Ring, id NodeID) (*Ring, error) {
	m := r.Member(id)
	switch {
	case m == nil:
		return nil, fmt.Errorf("%w: node %v is no member", ErrStale, id)
	case m.State != Leaving && m.State != Removed:
		return nil, fmt.Errorf("%w: %s is %v", ErrStale, m.title(), m.State)
	}
	if n := r.holdings(id); n > 0 {
		return nil, fmt.Errorf("%w: %s holds %d replicas still", ErrStale, m.title(), n)
	}
	for _, t := range r.Transfers {
		if t.From == id || t.To == id {
			return nil, fmt.Errorf("%w: %s has a part in the transfer of partition %d", ErrStale, m.title(), t.Partition)
		}
	}
	d := r.draft()
	d.retire(id)
	return d.seal()
}

// Incarnate returns the ring in which a member has a new incarnation, and the addresses, data
// centre and rack of now. A new data centre or rack takes effect at the next plan.
func Incarnate(r *Ring, id NodeID, incarnation uint64, now Member) (*Ring, error) {
	at, found := r.Index(id)
	if !found || r.Members[at].State == Removed {
		return nil, r.Refusal(id, now.Name)
	}
	d := r.draft()
	m := &d.Members[at]
	m.Incarnation = incarnation
	m.RPC, m.Gossip, m.Client, m.DC, m.Rack = now.RPC, now.Gossip, now.Client, now.DC, now.Rack
	if d.equal(r) {
		return r, nil
	}
	if m.DC != r.Members[at].DC || m.Rack != r.Members[at].Rack {
		d.Planned = d.Epoch
	}
	return d.seal()
}
