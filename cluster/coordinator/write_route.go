package coordinator

import (
	"errors"
	"math/bits"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Submit brings a client's write to the key's soft primary: the first replica of the preference
// list that can be reached.
func (c *writeCoordinator) Submit(v *view, r *op.Request) {
	if r.Key == nil && r.Op == op.Transaction {
		c.submitKeyless(v, r)
		return
	}
	token := ring.TokenOf(r.DB, r.Key)
	partition := v.Ring.PartitionOf(token)
	c.node.Prefetch(v, partition, token)
	levels, timeout := c.node.LevelsAndTimeout(r.Effective, true)
	size := sizeOf(r.Key, r.Args)
	if r.Levels.Timeout == 0 {
		timeout += transferTime(size) + elementTime(len(r.Args))
	}
	if !v.Placements[partition].Allows(levels.W) {
		c.node.Refuse(r, op.ErrLevel)
		return
	}
	if err := c.node.CheckProtocol(r.Op); err != nil {
		c.node.Refuse(r, err)
		return
	}
	c.node.CountWrite(r, token, partition)
	now := time.Now()
	mayBeAlone := len(v.Peers) == 1 && levels.Mode == op.Sloppy && size <= maxKept
	if mayBeAlone && c.writeAlone(v, partition, token, r, now) {
		return
	}
	r.Submitted = c.node.UptimeAt(now)
	c.route(r, r.Key, r.Args, route{v: v, token: token, partition: partition, levels: levels, now: now, deadline: now.Add(timeout), large: size > op.Large}, op.ErrNoQuorum)
}

// route is a client's write on its way to a soft primary.
type route struct {
	v         *view
	token     ring.Token
	partition ring.Partition
	levels    op.Levels
	now       time.Time
	deadline  time.Time
	allowed   allowance
	// refused are the members (see MemberAt) whose disks have refused the write. Nothing was written
	// there, so the write may go to another member. It comes to each member once.
	refused uint64
	anew    bool // the write has waited, or was sent to another node before
	unsure  bool // a soft primary did not know which nodes can acknowledge it
	once    bool // the write goes to one node and no other
	large   bool // its messages do not keep the order of others
}

// route brings a write to the first replica that can be reached and has not refused it. In sloppy mode
// the first such fallback takes the write if there is no such replica. The client gets err when too few
// nodes are left. What key and args hold is borrowed until route returns.
func (c *writeCoordinator) route(r *op.Request, key []byte, args [][]byte, way route, err error) {
	if c.node.HasLeft(sendingBy(r), way.now) {
		c.node.Refuse(r, errExpired)
		return
	}
	v, partition := way.v, way.partition
	t := tally{Pair: v.Placements[partition].Pair} // newWriteTally, without its copy
	t.SetGroups(way.levels.W, &v.Placements[partition])
	gone := way.refused
	all := v.Placements[partition].All()
	var usable, unknown uint64
	for {
		var primary int
		var prompt uint64
		count := c.node.ReachChanges()
		usable, prompt, unknown = v.Survey(partition)
		usable, prompt = usable&^(gone&all), prompt&^gone&all
		if primary, t.Bad = c.node.SoftPrimary(v, partition, way.levels, usable, prompt, unknown, gone); primary < 0 || t.Hopeless() {
			if !c.holdRoute(r, key, args, way, gone, unknown, count, err) {
				c.node.Refuse(r, err)
			}
			return
		}
		if !r.Proceed(c.path(&way, primary)) {
			r.Out, r.Err = r.Out[:0], op.ErrBehind
			r.Owner.Complete(r)
			return
		}
		if v.Ring.Members[v.MemberAt(partition, primary)].ID == v.Self {
			break
		}
		if c.forward(r, key, args, way, primary) {
			return
		}
		// Its connection has just gone, and nothing was sent: the next one is asked.
		gone |= 1 << uint(primary)
	}
	j := c.getJob(v, replica.Key{Token: way.token, DB: r.DB, Name: key}, r.Op, args, way.levels)
	j.req, j.Cmd.Proto, j.Cmd.Began, j.To.Deadline, j.refused = r, r.Proto, way.now, way.deadline, way.refused
	j.Cmd.Kept, j.Sending = r.Lends(args), sendingBy(r)
	if j.write != nil { // a transaction chooses for each of its partitions
		j.write.rep.ChooseBy(&t, usable, unknown)
	}
	if way.refused != 0 {
		c.node.Note(owner.Stale, partition) // other nodes take this one for the second replica
	}
	j.begin(!way.anew)
}

// WithoutAvoided takes this node out of a set of positions while other replicas are preferred to it.
func (n *nodeState) WithoutAvoided(v *view, p ring.Partition, prompt uint64) uint64 {
	if here := v.Local[p]; here >= 0 && (n.avoided() || v.Leaving) {
		return prompt &^ (1 << uint(here))
	}
	return prompt
}

// mayGoOn reports whether an error says that a soft primary's disk takes no writes. Nothing was written
// then, so another node may run the write.
func mayGoOn(err error) bool {
	lacksRoom := errors.Is(err, op.ErrFull) || errors.Is(err, op.ErrShortage)
	return lacksRoom || errors.Is(err, op.ErrReadOnly) || errors.Is(err, op.ErrSlow)
}

// refusesFor is how long after a refusal this node's disk is expected to refuse the next writes.
const refusesFor = time.Second

// NoteRefusal remembers that this node's store takes no writes, if that is what an error says.
func (n *nodeState) NoteRefusal(err error) {
	if err != nil && mayGoOn(err) {
		n.refused.Store(time.Now().UnixNano())
		n.diskRefuses.Store(true)
	}
}

// ExpectsRefusal reports whether this node's disk is expected to refuse writes, so that other replicas had
// better not count on it.
func (n *nodeState) ExpectsRefusal(now time.Time) bool {
	return now.UnixNano()-n.refused.Load() < int64(refusesFor)
}

// MemberHere returns this node's number among the members that can run a write; see MemberAt.
func (v *view) MemberHere(p ring.Partition) int {
	if here := int(v.Local[p]); here >= 0 {
		return here
	}
	return v.Placements[p].N + v.FallbackAt(p, v.Self)
}

// NoteStored notes that this node's store has taken a write.
func (n *nodeState) NoteStored() {
	if n.diskRefuses.Load() {
		n.diskRefuses.Store(false)
	}
}

// RefusedLastWrite reports whether this node's store has refused the last write.
func (n *nodeState) RefusedLastWrite() bool { return n.diskRefuses.Load() }

// SoftPrimary returns the member that is to run a write, -1 when there is none, and the positions for which
// no node can acknowledge.
func (n *nodeState) SoftPrimary(v *view, partition ring.Partition, l op.Levels, usable, prompt, unknown, gone uint64) (member int, bad uint64) {
	place := &v.Placements[partition]
	member, bad = first(usable&place.All(), n.WithoutAvoided(v, partition, prompt)), place.Writers()&^usable
	if bad == 0 || l.Mode != op.Sloppy {
		return member, bad
	}
	assigned := assignment{Tried: gone >> uint(place.N)}
	filled := v.AssignFallbacks(partition, bad, unknown, &assigned, l.W.IsLocal())
	if filled := filled & place.All(); member < 0 && filled != 0 {
		member = place.N + int(assigned.Fallback[bits.TrailingZeros64(filled)]) - 1
	}
	return member, bad &^ filled
}
