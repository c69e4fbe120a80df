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

// submitWrite brings a client's write to the key's soft primary: the first replica of the preference
// list that can be reached.
func (c *Coordinator) submitWrite(v *view, r *op.Request) {
	if r.Key == nil && r.Op == op.Transaction {
		c.submitKeyless(v, r)
		return
	}
	token := ring.TokenOf(r.DB, r.Key)
	part := v.ring.PartitionOf(token)
	c.prefetch(v, part, token)
	levels, timeout := c.levels(r.Effective, true)
	size := sizeOf(r.Key, r.Args)
	if r.Levels.Timeout == 0 {
		timeout += transferTime(size) + elementTime(len(r.Args))
	}
	if !v.placements[part].allows(levels.W) {
		c.refuse(r, op.ErrLevel)
		return
	}
	if err := c.passGate(r.Op); err != nil {
		c.refuse(r, err)
		return
	}
	if n := c.Metrics.Writes.Add(1); c.hot.Writes.Due(n) {
		c.hot.Writes.Sample(n, token, part, r.DB, r.Key)
	}
	now := time.Now()
	mayBeAlone := len(v.peers) == 1 && levels.Mode == op.Sloppy && size <= maxKept
	if mayBeAlone && c.writeAlone(v, part, token, r, now) {
		return
	}
	r.Submitted = c.sinceCreated(now)
	c.route(r, r.Key, r.Args, route{v: v, token: token, part: part, levels: levels, now: now, deadline: now.Add(timeout), large: size > op.Large}, op.ErrNoQuorum)
}

// route is a client's write on its way to a soft primary.
type route struct {
	v        *view
	token    ring.Token
	part     ring.Partition
	levels   op.Levels
	now      time.Time
	deadline time.Time
	allowed  allowance
	// refused are the members (see memberAt) whose disks have refused the write. Nothing was written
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
func (c *Coordinator) route(r *op.Request, key []byte, args [][]byte, way route, err error) {
	if c.hasLeft(sendingBy(r), way.now) {
		c.refuse(r, errExpired)
		return
	}
	v, part := way.v, way.part
	t := tally{pair: v.placements[part].pair} // newWriteTally, without its copy
	t.setGroups(way.levels.W, &v.placements[part])
	gone := way.refused
	all := v.placements[part].all()
	var usable, unknown uint64
	for {
		var primary int
		var prompt uint64
		count := c.reachWaiters.changes.Load()
		usable, prompt, unknown = v.survey(part)
		usable, prompt = usable&^(gone&all), prompt&^gone&all
		if primary, t.bad = c.primary(v, &way, usable, prompt, unknown, gone); primary < 0 || t.hopeless() {
			if !c.holdRoute(r, key, args, way, gone, unknown, count, err) {
				c.refuse(r, err)
			}
			return
		}
		if !r.Proceed(c.path(&way, primary)) {
			r.Out, r.Err = r.Out[:0], op.ErrBehind
			r.Owner.Complete(r)
			return
		}
		if v.ring.Members[v.memberAt(part, primary)].ID == v.self {
			break
		}
		if c.forward(r, key, args, way, primary) {
			return
		}
		// Its connection has just gone, and nothing was sent: the next one is asked.
		gone |= 1 << uint(primary)
	}
	w := c.getWrite(v, replica.Key{Token: way.token, DB: r.DB, Name: key}, r.Op, args, way.levels)
	w.req, w.proto, w.began, w.deadline, w.refused = r, r.Proto, way.now, way.deadline, way.refused
	w.kept, w.sending = r.Lends(args), sendingBy(r)
	w.tally = t
	w.assign(usable, unknown)
	if way.refused != 0 {
		c.note(owner.Stale, part) // other nodes take this one for the second replica
	}
	w.begin(!way.anew)
}

// primary returns the member that is to run a write, -1 when there is none, and the positions for which
// no node can acknowledge.
func (c *Coordinator) primary(v *view, way *route, usable, prompt, unknown, gone uint64) (member int, bad uint64) {
	place := &v.placements[way.part]
	member, bad = first(usable&place.all(), c.withoutAvoided(v, way.part, prompt)), place.writers()&^usable
	if bad == 0 || way.levels.Mode != op.Sloppy {
		return member, bad
	}
	assigned := assignment{tried: gone >> uint(place.n)}
	filled := v.assignFallbacks(way.part, bad, unknown, &assigned, way.levels.W.IsLocal())
	if filled := filled & place.all(); member < 0 && filled != 0 {
		member = place.n + int(assigned.fallback[bits.TrailingZeros64(filled)]) - 1
	}
	return member, bad &^ filled
}

// withoutAvoided takes this node out of a set of positions while other replicas are preferred to it.
func (c *Coordinator) withoutAvoided(v *view, p ring.Partition, prompt uint64) uint64 {
	if here := v.local[p]; here >= 0 && (c.avoided() || v.leaving) {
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

// noteRefusal remembers that this node's store takes no writes, if that is what an error says.
func (c *Coordinator) noteRefusal(err error) {
	if err != nil && mayGoOn(err) {
		c.refused.Store(time.Now().UnixNano())
		c.diskRefuses.Store(true)
	}
}

// refuses reports whether this node's disk is expected to refuse writes, so that other replicas had
// better not count on it.
func (c *Coordinator) refuses(now time.Time) bool {
	return now.UnixNano()-c.refused.Load() < int64(refusesFor)
}

// memberHere returns this node's number among the members that can run a write; see memberAt.
func (v *view) memberHere(p ring.Partition) int {
	if here := int(v.local[p]); here >= 0 {
		return here
	}
	return v.placements[p].n + v.fallbackAt(p, v.self)
}
