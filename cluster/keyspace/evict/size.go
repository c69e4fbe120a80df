package evict

import (
	"cmp"
	"math"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

const (
	// hintSize is about what a hint takes.
	hintSize = 64
	// A full node sheds a backlog of more than a shedShare-th of its limit, and asks for that each shedEvery.
	shedShare, shedEvery = 5, time.Second
	// With its backlog a healthy node may exceed its limit by a spareShare-th, and at least by minSpare. Shedding
	// takes some seconds, however small the cache is.
	spareShare, minSpare = 4, 32 << 20
)

// size is what a node holds, in bytes.
type size struct {
	// keys counts towards the limit: the keys and values of its own copies.
	keys int64
	// backlog is what evictions cannot free: tombstones, expired keys, hints, foreign records, and copies that are
	// being filled, most of whose keys may be evicted already.
	backlog int64
	// expired is the part of the backlog that the expired keys of its own copies take.
	expired int64
	// deadFor is for how long keys may have included data that is dead, and about to leave it. It is negative if
	// there is none.
	deadFor time.Duration
	// hasExpiredFields says that keys may include fields that have expired, and which a pass removes.
	hasExpiredFields bool
}

func (s size) total() int64 { return s.keys + s.backlog }

// values is keys with the expired ones.
func (s size) values() int64 { return s.keys + s.expired }

// wasDeadAt reports whether keys may include data that was dead at a time. s is from now.
func (s size) wasDeadAt(t, now time.Time) bool { return s.deadFor >= now.Sub(t) }

// needsShedding reports whether the backlog takes room that keys need.
func (s size) needsShedding(l Limit) bool {
	return l.Bytes > 0 && s.backlog > l.Bytes/shedShare && s.total() > l.Bytes
}

// overflow returns by how much the backlog takes the node over its limit.
func (s size) overflow(l Limit) int64 {
	if !s.needsShedding(l) {
		return 0
	}
	return min(s.total()-l.Bytes, s.backlog)
}

func (l Limit) spare() int64 { return max(l.Bytes/spareShare, cmp.Or(l.MinSpare, minSpare)) }

// size measures this node.
func (e *Evictor) size() size {
	r, now := e.o.Ring(), e.o.Now()
	s := size{backlog: hintSize * e.o.Hints(), deadFor: e.deadFor(now)}
	s.hasExpiredFields = e.o.Replica.MayHaveExpiredFields(hlc.FromTime(now))
	if r == nil {
		return s
	}
	for p := range ring.Partition(r.Q) {
		from, to := r.SlotRange(p)
		all, deleted := e.o.Replica.Bytes(from, to)
		if first, _ := r.TokenRange(p); r.Holds(p, e.o.Self) && e.o.State.Filled(first) {
			expired := e.o.Replica.ExpiredBytes(from, to, now.UnixMilli())
			s.keys, s.backlog, s.expired = s.keys+all-deleted-expired, s.backlog+deleted+expired, s.expired+expired
		} else {
			s.backlog += all
		}
	}
	s.keys, s.backlog = max(s.keys, 0), max(s.backlog, 0)
	return s
}

// deadFor returns size.deadFor. Flushed records leave the keys by their purge, and expired keys by countExpired.
func (e *Evictor) deadFor(now time.Time) time.Duration {
	since := e.o.Replica.UncountedSince(now.UnixMilli())
	switch {
	case e.o.Replica.Unpurged() != 0:
		return math.MaxInt64
	case since > now.UnixMilli():
		return -1
	}
	return now.Sub(time.UnixMilli(since))
}

// countExpired moves expired keys into the backlog whenever the gauge asks for that. It returns when the node ends.
func (e *Evictor) countExpired() {
	for e.await(e.unsure) {
		began, now := time.Now(), e.o.Now().UnixMilli()
		if e.o.Replica.UncountedSince(now) <= now {
			err := e.o.Replica.CountExpired(now, func() bool { return e.o.Work.Err() != nil })
			e.o.Work.Jobs.NoteOnDemand("counting expired keys", err)
			e.pause(min(passRest*time.Since(began), time.Minute))
		}
	}
}

// shed has the backlog removed whenever it is too large. Only a node that evicts does without absent members. It
// returns when the node ends.
func (e *Evictor) shed() {
	for e.await(e.burdened) {
		if limit := e.own().Limit; limit.Policy == NoEviction {
			e.o.Comparisons.CollectNow(e.o.Work.Context())
		} else if e.o.Comparisons.Shed(e.o.Work.Context()); e.size().overflow(limit) >= limit.spare()/2 {
			e.o.Appeal()
		}
		e.pause(shedEvery)
	}
}
