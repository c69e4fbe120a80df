package writes

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
)

// Writes of one client to one key take effect in the order in which it has sent them. At the soft
// primary, queues keep that order. On the way there, a write may follow an unanswered one only if
// both take the same path: to the same node, by the same ring, and over a connection that keeps
// their order. Every other write waits for the one before it.
//
// The order must also hold if a write on a path is not run where it was sent. Therefore:
//
//   - A node that has the ring of the requests refuses one only for a newer ring or because it stops, and
//     then all that come after it (BelongsElsewhere). They are routed again one after the other; see reroute.
//   - A node whose disk refuses a write may take the next one. The refused write goes to another
//     node. If another write follows it, it ends with the error instead; nothing was written. No
//     write follows another one to that node until the node has taken a write again.
//   - A node that refuses a write as given up refuses those that follow it too, although their leases may
//     last longer (refuseFollowers). Package retry runs them again in their order.
//   - A large write has a connection of its own, so it neither follows nor is followed.

// path returns the path of a write to a member, op.NoPath if no other write may follow it there. A
// write that is routed again has no path, because it runs on another goroutine than later writes of
// its client. Those would see the path before the write is sent.
func (c *Coordinator) path(way *route, member int) uint64 {
	v := way.v
	isFirstTry := !way.anew && way.refused == 0
	if !isFirstTry || way.large || member >= v.Placements[way.partition].N {
		return op.NoPath
	}
	i := v.MemberAt(way.partition, member)
	if p := v.Peers[i]; p.ID == v.Self {
		if c.node.RefusedLastWrite() {
			return op.NoPath
		}
	} else if !p.TakesWritesBy(v.Epoch) {
		return op.NoPath
	}
	return uint64(v.Serial&(1<<15-1))<<17 | uint64(i+1)<<1
}

// refuseFollowers comes before a forwarded write is answered with a status, and lets go of its key.
func (j *Job) refuseFollowers(s wire.Status) {
	if isPatient := j.To.Levels.Limit > 0; s == wire.Expired && isPatient && j.write != nil {
		j.c.node.NoteWithdrawn(j.Sender())
	}
}

// reroute routes a write that was not run again, once the write before it has ended. key and args
// are borrowed until reroute returns.
func (c *Coordinator) reroute(r *op.Request, key []byte, args [][]byte, way route, err error) {
	r.Track.Leave()
	if !r.Blocked() {
		r.After, way.anew = nil, true
		c.route(r, key, args, way, err)
		return
	}
	f := c.forwards.Get().(*forwardOp)
	f.mu.Lock()
	defer f.mu.Unlock()
	id, ok := c.node.Waiters.AddBegun(f, inflight.SizeOf(key, args))
	if !ok {
		c.node.Refuse(r, op.ErrChanging)
		return
	}
	f.id, f.req, f.way, f.state = id, r, way, forwardDelayed
	f.mem, f.key, f.args = inflight.Keep(f.mem, key, append(f.args[:0], args...))
	c.node.Timers.Set(id, inflight.WakeRing, inflight.Tick)
	c.node.Timers.Set(id, inflight.WakeDeadline, way.deadline.Left(time.Now()))
}
