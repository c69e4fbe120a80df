package writes

import (
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/vary"
)

// Submit brings a client's write to the key's soft primary: the first replica of the preference
// list that can be reached.
func (c *Coordinator) Submit(v *quorum.View, r *op.Request) {
	if r.Key == nil && r.Op == op.Transaction {
		c.submitKeyless(v, r)
		return
	}
	token := ring.TokenOf(r.DB, r.Key)
	partition := v.Ring.PartitionOf(token)
	c.node.Prefetch(v, partition, token)
	levels, timeout := c.node.LevelsAndTimeout(r.Effective, true)
	size := inflight.SizeOf(r.Key, r.Args)
	if r.Levels.Timeout == 0 {
		timeout += deadline.SizeTime(size, len(r.Args))
	}
	if !v.Placements[partition].Allows(levels.W) {
		c.node.Refuse(r, op.ErrLevel)
		return
	}
	if err := c.node.CheckProtocol(r.Op); err != nil {
		c.node.Refuse(r, err)
		return
	}
	c.node.CountWrite(r)
	now := time.Now()
	mayBeAlone := len(v.Peers) == 1 && size <= inflight.MaxKept && c.logs.LogOf(v, r.DB, token) == nil
	if mayBeAlone && !vary.WriteAlone.IsSkipped() && c.writeAlone(v, partition, token, r, levels, now) {
		return
	}
	r.Submitted = c.node.UptimeAt(now)
	way := route{v: v, token: token, partition: partition, levels: levels, now: now, deadline: c.node.Deadline(now, timeout, levels.Limit), large: size > op.Large}
	way.attempt = c.attemptOf(v, r, levels, now)
	c.route(r, r.Key, r.Args, way, op.ErrNoQuorum)
}

// route is a client's write on its way to a soft primary.
type route struct {
	v         *quorum.View
	token     ring.Token
	partition ring.Partition
	levels    op.Levels
	now       time.Time
	deadline  deadline.Deadline
	attempt   lineage.Attempt
	// refused are the members (see MemberAt) that have refused the write. Nothing was written
	// there, so the write may go to another member. It comes to each member once.
	refused uint64
	anew    bool // the write has waited, or was sent to another node before
	unsure  bool // a soft primary did not know which nodes can acknowledge it
	once    bool // the write is delegated: it goes to one node and no other
	large   bool // its messages do not keep the order of others
}

// route brings a write to the first replica that can be reached and has not refused it. In sloppy mode
// the first such fallback takes the write if there is no such replica. The client gets err when too few
// nodes are left. What key and args hold is borrowed until route returns.
func (c *Coordinator) route(r *op.Request, key []byte, args [][]byte, way route, err error) {
	if c.node.HasLeft(nodestate.SendingOfClient(r), way.now) {
		c.awaitClient(r, key, args, way, err)
		return
	}
	v, partition := way.v, way.partition
	if way.anew && c.logs.Covers(v, r.DB) && logged.IsAboveMajority(v, way.levels.W) { // it is from before the logs
		if !c.repeat(r, key, args, v, op.ErrChanging) {
			c.node.Refuse(r, op.ErrChanging)
		}
		return
	}
	t := quorum.Tally{Pair: v.Placements[partition].Pair} // quorum.NewWriteTally, without its copy
	t.SetGroups(way.levels.W, &v.Placements[partition])
	gone := way.refused
	all := v.Placements[partition].All()
	var usable, unknown uint64
	for {
		var primary int
		var prompt uint64
		count := c.node.ReachChanges()
		usable, prompt, unknown = v.SurveyAt(partition, way.levels.W)
		usable, prompt = usable&^(gone&all), prompt&^gone&all
		if primary, t.Bad = c.node.SoftPrimary(v, partition, way.levels, usable, prompt, unknown, gone); primary < 0 || t.Hopeless() {
			if !c.holdRoute(r, key, args, way, gone, unknown, count, err) {
				c.node.Refuse(r, err)
			}
			return
		}
		if c.node.IsLeaderQuiet(v, partition) {
			c.holdInDoubt(r, key, args, way, err, func(id uint64) { c.node.Leaders.Await(partition, id) })
			return
		}
		to := v.Peers[v.MemberAt(partition, primary)]
		if to.Judged() == liveness.Quiet {
			c.holdInDoubt(r, key, args, way, err, func(id uint64) { c.node.AwaitReach(id, count) })
			return
		}
		if !r.Proceed(c.path(&way, primary)) {
			r.Out, r.Err = r.Out[:0], op.ErrBehind
			r.Done.Complete(r)
			return
		}
		if to.ID == v.Self {
			break
		}
		if c.forward(r, key, args, way, primary) {
			return
		}
		// Its connection has just gone, and nothing was sent: the next one is asked.
		gone |= 1 << uint(primary)
		r.Retreat()
	}
	j := c.getJob(v, replica.Key{Token: way.token, DB: r.DB, Name: key}, r.Op, args, way.levels)
	j.req, j.Cmd.Proto, j.Cmd.Began, j.To.Deadline, j.refused = r, r.Proto, way.now, way.deadline, way.refused
	j.Cmd.Kept, j.Cmd.Attempt, j.Sending = r.Lends(args), way.attempt, nodestate.SendingOfClient(r)
	if j.write != nil { // a transaction chooses for each of its partitions
		j.write.rep.ChooseBy(&t, usable, unknown)
	}
	if way.refused != 0 {
		c.node.Note(owner.StandIn, partition) // other nodes take this one for the second replica
	}
	j.begin(!way.anew)
}

// holdRoute holds a client's write for which route has found too few nodes. It returns false if no
// others may be up. It copies key and args.
func (c *Coordinator) holdRoute(r *op.Request, key []byte, args [][]byte, way route, gone, unknown, count uint64, err error) bool {
	// The reach of a node whose connection has just broken is about to change.
	mayChange := gone != way.refused || unknown != 0 || way.v.Undecided(way.partition, way.levels.Mode, way.levels.W)
	if way.deadline.Left(time.Now()) <= 0 || !mayChange {
		return false
	}
	c.hold(r, key, args, way, err, func(id uint64) { c.node.AwaitReach(id, count) })
	return true
}

// awaitClient holds a write whose client may have left, until that is known. It refuses the write of one that has.
func (c *Coordinator) awaitClient(r *op.Request, key []byte, args [][]byte, way route, err error) {
	if way.levels.Limit == 0 || c.node.IsGone(r) {
		c.node.Refuse(r, message.ErrExpired)
		return
	}
	c.holdInDoubt(r, key, args, way, err, func(id uint64) { c.node.Timers.Set(id, inflight.WakeRing, liveness.LongWait) })
}

// holdInDoubt is hold for a wait that a verdict ends. A write waits for a quiet primary at its own node, because its
// outcome would be unknown if that node were lost with it.
func (c *Coordinator) holdInDoubt(r *op.Request, key []byte, args [][]byte, way route, err error, await func(id uint64)) {
	way.deadline.Prolong(time.Now().Add(liveness.LongLostAfter + way.levels.Timeout))
	c.hold(r, key, args, way, err, await)
}

// hold routes a write again when it is woken. await gets its id.
func (c *Coordinator) hold(r *op.Request, key []byte, args [][]byte, way route, err error, await func(id uint64)) {
	// The write is on no path, so later writes wait for it. It has to wait for the one before it,
	// too.
	if r.After != nil && !r.After.Track.Follow(op.NoPath) {
		r.Out, r.Err = r.Out[:0], op.ErrBehind
		r.Done.Complete(r)
		return
	}
	r.After = nil
	r.Track.Take(op.NoPath)
	_, key, args = inflight.Keep(nil, key, append([][]byte(nil), args...))
	left := way.deadline.Left(time.Now())
	id, ok := c.node.Waiters.Park(inflight.ResumeFunc(func(why inflight.Reason) {
		if why == inflight.WakeDeadline {
			if !c.repeat(r, key, args, way.v, op.ErrNoQuorum) {
				c.node.Refuse(r, op.ErrNoQuorum)
			}
			return
		}
		if v := c.node.View(); v != way.v {
			way.v, way.partition, way.refused = v, v.Ring.PartitionOf(way.token), 0
		}
		way.now, way.anew = time.Now(), true
		c.route(r, key, args, way, err)
	}), inflight.SizeOf(key, args))
	if !ok {
		c.node.Refuse(r, op.ErrOverloaded)
		return
	}
	c.node.Metrics.Held.Add(1)
	c.node.Timers.Set(id, inflight.WakeDeadline, left)
	await(id)
}
