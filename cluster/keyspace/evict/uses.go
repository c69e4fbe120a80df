package evict

import (
	"math/bits"
	"sync/atomic"

	"kvstore/cluster/ring"
)

// uses remembers when keys were last used, in memory that does not grow with the keys.
type uses struct {
	// recent has the tokens that this node's clients have used since the last drain. A token displaces
	// another one with the same place.
	recent []atomic.Uint64
	any    atomic.Bool // recent is not empty
	// stamps has the times of uses at the soft primary, in units of stampUnit. A token has two places,
	// which it shares with others, so the older one is nearer to the truth. 0 is never.
	stamps []atomic.Uint32
}

const (
	// stampUnit is in milliseconds. Stamps wrap after two years.
	stampUnit = 32
	// There is a stamp for each bytesPerStamp of the limit, within these bounds: at most 8 MiB. With more
	// keys than stamps only recent uses stand out, and those matter most.
	bytesPerStamp, minStamps, maxStamps = 32, 1 << 10, 1 << 21
	maxRecent                           = 1 << 16
)

func stampsFor(limit int64) int {
	return 1 << bits.Len64(uint64(min(max(limit/bytesPerStamp, minStamps), maxStamps)-1))
}

func newUses(limit int64) *uses {
	n := stampsFor(limit)
	return &uses{recent: make([]atomic.Uint64, min(n, maxRecent)), stamps: make([]atomic.Uint32, n)}
}

// note notes a use by a client of this node.
func (u *uses) note(t ring.Token) {
	if place := &u.recent[int(t)&(len(u.recent)-1)]; place.Load() != uint64(t) {
		if place.Store(uint64(t)); !u.any.Load() {
			u.any.Store(true)
		}
	}
}

// drain calls fn with the tokens that were noted since its last call.
func (u *uses) drain(fn func(ring.Token)) {
	if !u.any.Swap(false) {
		return
	}
	for i := range u.recent {
		if u.recent[i].Load() != 0 {
			fn(ring.Token(u.recent[i].Swap(0)))
		}
	}
}

// places uses two parts of the 48 bits of a token that are a hash.
func (u *uses) places(t ring.Token) (a, b *atomic.Uint32) {
	mask := len(u.stamps) - 1
	return &u.stamps[int(t)&mask], &u.stamps[int(t>>24)&mask]
}

// stamp notes a use at a Unix millisecond.
func (u *uses) stamp(t ring.Token, now int64) {
	a, b := u.places(t)
	a.Store(uint32(now / stampUnit))
	b.Store(uint32(now / stampUnit))
}

// last returns the Unix millisecond of the last use, or 0. It may be too late, and never is too early.
func (u *uses) last(t ring.Token, now int64) int64 {
	a, b := u.places(t)
	x, y, units := a.Load(), b.Load(), uint32(now/stampUnit)
	if x == 0 || y == 0 {
		return 0
	}
	return now - int64(max(int32(units-x), int32(units-y)))*stampUnit
}
