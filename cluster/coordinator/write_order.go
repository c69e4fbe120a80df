package coordinator

import (
	"errors"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
)

// Writes of one client to one key take effect in the order in which it has sent them. At the soft
// primary, queues keep that order. On the way there, a write may follow an unanswered one only if
// both take the same path: to the same node, by the same ring, and over a connection that keeps
// their order. Every other write waits for the one before it.
//
// The order must also hold if a write on a path is not run where it was sent. Therefore:
//
//   - A node that has the ring of the requests refuses one only for a newer ring or because it stops, and
//     then all that come after it (belongsElsewhere). They are routed again one after the other; see reroute.
//   - A node whose disk refuses a write may take the next one. The refused write goes to another
//     node. If another write follows it, it ends with the error instead; nothing was written. No
//     write follows another one to that node until the node has taken a write again.
//   - A large write has a connection of its own, so it neither follows nor is followed.

// ErrBehind says that a write has to wait for Request.After. Nothing was done. The caller submits
// it again once that request is answered.
var ErrBehind = errors.New("the write waits for one before it")

// track says on which path a request is.
type track struct {
	// state has the use of the Request, its path, and whether another write follows it there.
	state atomic.Uint64
	uses  uint64 // uses of the Request so far, shifted as in state; only its owner reads it
}

const (
	followed = 1
	pathMask = 1<<32 - 1 - followed
	ended    = pathMask // a path that no write takes: the request is complete
	noPath   = 0
)

// begin starts another use of the request.
func (t *track) begin() { t.uses += 1 << 32 }

// take puts the request on a path.
func (t *track) take(path uint64) { t.state.Store(t.uses | path) }

// end notes that the request is complete.
func (t *track) end() { t.take(ended) }

// leave takes the request off its path, so that no other write follows it from now on. It reports
// whether one does already.
func (t *track) leave() (isFollowed bool) {
	for {
		state := t.state.Load()
		if t.state.CompareAndSwap(state, state&^pathMask) {
			return state&followed != 0
		}
	}
}

// follow reports whether another write may take a path while this one is under way, and notes that
// it does.
func (t *track) follow(path uint64) bool {
	for {
		state := t.state.Load()
		switch state & pathMask {
		case ended:
			return true
		case noPath:
			return false
		case path:
			if state&followed != 0 || t.state.CompareAndSwap(state, state|followed) {
				return true
			}
		default:
			return false
		}
	}
}

// path returns the path of a write to a member, noPath if no other write may follow it there. A
// write that is routed again has no path, because it runs on another goroutine than later writes of
// its client. Those would see the path before the write is sent.
func (c *Coordinator) path(way *route, member int) uint64 {
	v := way.v
	isFirstTry := !way.anew && way.refused == 0
	if !isFirstTry || way.large || member >= v.placements[way.part].n {
		return noPath
	}
	i := v.memberAt(way.part, member)
	if p := v.peers[i]; p.id == v.self {
		if c.diskRefuses.Load() {
			return noPath
		}
	} else if p.diskRefuses.Load() || p.epoch.Load() < uint64(v.epoch) {
		return noPath
	}
	return uint64(v.serial&(1<<15-1))<<17 | uint64(i+1)<<1
}

// proceed puts a request on its path; false if it has to wait for the one before it.
func (r *Request) proceed(path uint64) bool {
	if r.After != nil {
		r.afterUse = r.After.track.state.Load() >> 32
		if !r.After.track.follow(path) {
			return false
		}
	}
	r.track.take(path)
	return true
}

// blocked reports whether the write before this one is still under way.
func (r *Request) blocked() bool {
	if r.After == nil {
		return false
	}
	state := r.After.track.state.Load()
	return state>>32 == r.afterUse && state&pathMask != ended
}

// reroute routes a write that was not run again, once the write before it has ended. key and args
// are borrowed until reroute returns.
func (c *Coordinator) reroute(r *Request, key []byte, args [][]byte, way route, err error) {
	r.track.leave()
	if !r.blocked() {
		r.After, way.anew = nil, true
		c.route(r, key, args, way, err)
		return
	}
	f := c.forwards.Get().(*forwardOp)
	f.mu.Lock()
	defer f.mu.Unlock()
	id, ok := c.pending.addBegun(f, sizeOf(key, args))
	if !ok {
		c.refuse(r, op.ErrChanging)
		return
	}
	f.id, f.req, f.way, f.state = id, r, way, forwardDelayed
	f.mem, f.key, f.args = keep(f.mem, key, append(f.args[:0], args...))
	c.timers.set(id, timerRing, tick)
	c.timers.set(id, timerDeadline, time.Until(way.deadline))
}
