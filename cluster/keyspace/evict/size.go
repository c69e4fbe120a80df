package evict

import (
	"cmp"
	"time"

	"kvstore/cluster/ring"
)

const (
	// hintSize is about what a hint takes.
	hintSize = 64
	// A full node sheds a backlog of more than a shedShare-th of its limit, and asks for that each shedEvery.
	shedShare, shedEvery = 5, time.Second
	// With its backlog a node may exceed its limit by a spareShare-th, and at least by minSpare. Shedding
	// takes some seconds, however small the cache is.
	spareShare, minSpare = 4, 32 << 20
)

// size is what a node holds, in bytes.
type size struct {
	// keys counts towards the limit: the keys and values of its own copies.
	keys int64
	// backlog is what evictions cannot free: tombstones, hints, foreign records, and copies that are being
	// filled, most of whose keys may be evicted already.
	backlog int64
}

func (s size) total() int64 { return s.keys + s.backlog }

// needsShedding reports whether the backlog takes room that keys need.
func (s size) needsShedding(l Limit) bool {
	evicts := l.Bytes > 0 && l.Policy != NoEviction
	return evicts && s.backlog > l.Bytes/shedShare && s.total() > l.Bytes
}

// overflows reports whether the backlog has used up the spare room.
func (s size) overflows(l Limit) bool {
	return l.Bytes > 0 && s.total()-l.Bytes >= l.spare()
}

// nearsOverflow reports whether the backlog has used up half of the spare room.
func (s size) nearsOverflow(l Limit) bool {
	return s.needsShedding(l) && min(s.total()-l.Bytes, s.backlog) >= l.spare()/2
}

func (l Limit) spare() int64 { return max(l.Bytes/spareShare, cmp.Or(l.MinSpare, minSpare)) }

// size measures this node.
func (e *Evictor) size() size {
	s, r := size{backlog: hintSize * e.o.Hints()}, e.o.Ring()
	if r == nil {
		return s
	}
	for p := range ring.Partition(r.Q) {
		all, deleted := e.o.Replica.Bytes(r.SlotRange(p))
		if first, _ := r.TokenRange(p); r.Holds(p, e.o.Self) && e.o.Requests.State().Filled(first) {
			s.keys, s.backlog = s.keys+all-deleted, s.backlog+deleted
		} else {
			s.backlog += all
		}
	}
	return size{max(s.keys, 0), max(s.backlog, 0)}
}

// shed has the backlog removed whenever it is too large. It returns when the node ends.
func (e *Evictor) shed() {
	for e.await(e.burdened) {
		e.o.Comparisons.Shed(e.o.Work.Context())
		if e.size().nearsOverflow(e.own().Limit) {
			e.o.Appeal()
		}
		e.pause(shedEvery)
	}
}
