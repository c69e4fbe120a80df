package op

import (
	"sync/atomic"
)

// ErrBehind says that a write has to wait for Request.After. Nothing was done. The caller submits
// it again once that request is answered.
var ErrBehind = Internal("the write waits for one before it")

// Track says on which path a write goes to its soft primary. Writes on one path keep their order.
type Track struct {
	// state has the use of the Request, its path, and whether another write follows it there.
	state atomic.Uint64
	uses  uint64 // uses of the Request so far, shifted as in state; only its owner reads it
	// sentAs is the ID of the message in which the write was forwarded last.
	sentAs atomic.Uint64
}

const (
	followed = 1
	pathMask = 1<<32 - 1 - followed
	ended    = pathMask // a path that no write takes: the request is complete
)

// NoPath is the path of a write that no other one may follow. Other paths are even numbers of 32 bits.
const NoPath = 0

// Begin starts another use of the request.
func (t *Track) Begin() { t.uses += 1 << 32 }

// Take puts the request on a path.
func (t *Track) Take(path uint64) { t.state.Store(t.uses | path) }

// Pin keeps the request from being routed again.
func (t *Track) Pin() { t.Take(NoPath | followed) }

// End notes that the request is complete.
func (t *Track) End() { t.Take(ended) }

// Leave takes the request off its path, so that no other write follows it from now on. It reports
// whether one does already.
func (t *Track) Leave() (isFollowed bool) {
	for {
		state := t.state.Load()
		if t.state.CompareAndSwap(state, state&^pathMask) {
			return state&followed != 0
		}
	}
}

// Follow reports whether another write may take a path while this one is under way, and notes that
// it does.
func (t *Track) Follow(path uint64) bool {
	for {
		state := t.state.Load()
		switch state & pathMask {
		case ended:
			return true
		case NoPath:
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

// Proceed puts a request on its path; false if it has to wait for the one before it.
func (r *Request) Proceed(path uint64) bool {
	if r.After != nil {
		r.afterUse = r.After.Track.state.Load() >> 32
		if !r.After.Track.Follow(path) {
			return false
		}
	}
	r.Track.Take(path)
	return true
}

// Retreat takes back Proceed, because nothing was sent.
func (r *Request) Retreat() {
	if r.After != nil {
		r.After.Track.state.And(^uint64(followed))
	}
}

// Blocked reports whether the write before this one is still under way.
func (r *Request) Blocked() bool {
	if r.After == nil {
		return false
	}
	state := r.After.Track.state.Load()
	return state>>32 == r.afterUse && state&pathMask != ended
}

// SendAs notes the ID of the message that forwards a write. It returns that of the write before it, or 0 if that one
// is not under way.
func (r *Request) SendAs(id uint64) (follows uint64) {
	if r.Track.sentAs.Store(id); r.Blocked() {
		return r.After.Track.sentAs.Load()
	}
	return 0
}

// HasNeighbours reports whether other writes of a pipeline to the same key are under way. A repeat could change their
// order. After false, later ones wait for this one.
func (r *Request) HasNeighbours() bool {
	writesOneKey := r.Op.Write && r.Op != Transaction
	return writesOneKey && (r.Track.Leave() || r.Blocked())
}
