package evict

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

const (
	// expiredFor is how long the soft primary leaves an expired value, so that its keyspace event comes
	// first. Other replicas wait for lateFor, and then find only values that the soft primary lacks.
	expiredFor, lateFor = 5 * time.Second, 35 * time.Second
	// passEvery is the least pause between passes, and shortEvery that on a node that is short of space.
	passEvery, shortEvery = 10 * time.Second, time.Second
	// passRest is the ratio of pause to work. idleRest is that after a pass which has read more than
	// cheapPass bytes, and found less than a poorYield-th of them expired.
	passRest, idleRest   = 2, 50
	cheapPass, poorYield = 1 << 30, 16
	// In a crowded cache, these replace expiredFor and the pause; see isCrowded.
	crowdedFor, crowdedRest = 2 * time.Second, 20
	// dropRounds bounds the writes of one pass to one hash, so that the pass reaches the other keys.
	dropRounds = 256
)

// dropExpired replaces expired values by tombstones. It returns when the node ends.
func (e *Evictor) dropExpired() {
	var ended time.Time
	var took time.Duration
	var last replica.ExpiredScan
	for ; e.awaitPass(); notify(e.passed) {
		r, now := e.o.Ring(), e.o.Now()
		if r == nil || !e.o.Replica.MayHaveExpired(hlc.FromTime(now.Add(-expiryMargin))) {
			continue
		}
		short, rest := e.isPressed() || e.isAnyEvicting() || e.o.LowOnSpace(), max(passEvery, passRest*took)
		if short {
			rest = min(passRest*took, time.Minute)
		} else if last.Read > cheapPass && last.Found < last.Read/poorYield {
			rest = idleRest * took
		} else if e.isCrowded() {
			rest = min(rest, crowdedRest*took)
		}
		if began := time.Now(); began.Sub(ended) >= rest {
			last = e.pass(r, now, short)
			ended, took = time.Now(), time.Since(began)
		}
	}
}

// awaitPass waits until a pass may be due. It returns false if the node ends first.
func (e *Evictor) awaitPass() bool {
	select {
	case <-time.After(shortEvery):
	case <-e.wantsPass:
	case <-e.o.Work.Done():
		return false
	}
	return true
}

// sweepFields gives a pass the time to remove expired fields, and reports whether there may have been any. The hand
// would evict many living keys before it met the few hashes that have them. The wait ends early if writes wait.
func (e *Evictor) sweepFields() bool {
	if !e.o.Replica.MayHaveExpiredFields(hlc.FromTime(e.o.Now().Add(-expiryMargin))) {
		return false
	}
	select {
	case <-e.passed:
	default:
	}
	notify(e.wantsPass)
	for began := time.Now(); e.pause(lookEvery) && len(e.passed) == 0; {
		if waited := time.Since(began); waited >= shortEvery || waited >= maxWalk && !e.allHaveRoom() {
			break
		}
	}
	return true
}

// pass drops the expired values of all partitions that this node holds.
func (e *Evictor) pass(r *ring.Ring, now time.Time, short bool) (sum replica.ExpiredScan) {
	sum = e.o.Replica.BeginExpiredPass(short || e.isCrowded())
	defer e.o.Replica.EndExpiredPass()
	ago := func(d time.Duration) hlc.Timestamp { return hlc.FromTime(now.Add(-d)) }
	leftFor := expiredFor
	if e.isCrowded() {
		leftFor = crowdedFor
	}
	var failure error
	for p := ring.Partition(0); int(p) < r.Q && e.o.Work.Err() == nil; p++ {
		if !r.Holds(p, e.o.Self) {
			continue
		}
		due, at := ago(lateFor), ago(leftFor)
		if short {
			due, at = ago(expiryMargin), ago(expiryMargin)
		} else if e.isPrimary(r, p) {
			due = at
		}
		first, last := r.SlotRange(p)
		err := e.o.Replica.EachExpired(first, last, due, at, &sum, func(keys []replica.Key) error { return e.drop(r, p, keys) })
		if err != nil {
			e.o.Logger.Debug().Err(err).Uint16("partition", uint16(p)).Msg("expired values cannot be dropped yet")
			if !errors.Is(err, op.ErrNoQuorum) { // an absent replica has its own warning
				failure = err
			}
		}
	}
	e.o.Work.Jobs.NoteOnDemand("removing expired keys", failure)
	return sum
}

// DropExpired drops the values and fields of keys of a partition that had expired at a time. It first leaves them for
// as long as a pass does.
func (e *Evictor) DropExpired(ctx context.Context, r *ring.Ring, p ring.Partition, keys []replica.Key, at time.Time) error {
	if !work.Sleep(ctx.Done(), min(at.Add(expiredFor).Sub(e.o.Now()), expiredFor)) {
		return ctx.Err()
	}
	return e.drop(r, p, keys)
}

// drop leaves out a partition of which a fallback has writes, because a tombstone would hide them. A node
// that is near its limit may drop the keys at the level of evictions instead, and so needs no further replicas.
func (e *Evictor) drop(r *ring.Ring, p ring.Partition, keys []replica.Key) error {
	if state := e.o.State; state.LogsDatabase(r, 0) { // its leader has every renewal of a TTL
		logged := slices.DeleteFunc(slices.Clone(keys), func(k replica.Key) bool { return !state.LogsDatabase(r, k.DB) })
		keys = slices.DeleteFunc(slices.Clone(keys), func(k replica.Key) bool { return state.LogsDatabase(r, k.DB) })
		if err := e.submitDrops(logged, quorumLevel); err != nil || len(keys) == 0 {
			return err
		}
	}
	if e.wouldEvict() || e.isCrowded() && e.mayDropEarly(r) {
		var early []replica.Key
		early, keys = e.splitProtected(r, keys)
		err := e.submitDrops(early, configuredLevel)
		if e.needsQuorum(r, err) {
			err = e.submitDrops(early, quorumLevel)
		}
		if err != nil || len(keys) == 0 {
			return err
		}
	}
	if !e.o.Comparisons.OnlyAtReplicas(e.o.Work.Context(), r, p) {
		return op.ErrNoQuorum
	}
	return e.submitDrops(keys, op.Levels{R: op.All, W: op.All})
}

// splitProtected sets apart the expired keys that must not be lost, and whose TTLs absent nodes may have renewed.
func (e *Evictor) splitProtected(r *ring.Ring, keys []replica.Key) (others, protected []replica.Key) {
	state := e.o.State
	dbs, levels := e.Protected(), state.Defaults()
	seesRenewals := levels.Mode == op.Strict && levels.W.IsMajority(r.EffectiveN())
	for _, k := range keys {
		isProtected := dbs.Has(k.DB) && !seesRenewals
		if state.IsSloppy(k.DB) { // any client may write it at any level
			isProtected = dbs.Has(k.DB) || e.Policy() == NoEviction
		}
		if isProtected {
			protected = append(protected, k)
		} else {
			others = append(others, k)
		}
	}
	return others, protected
}

// mayDropEarly reports whether a cache that evicts nothing at present may drop at the level of evictions. It must not if absent
// nodes can renew a TTL unseen: at a level below a majority, or by a sloppy quorum among themselves. A sloppy quorum
// may also miss a renewal just after a partition, so the policy has to allow the loss of any key.
func (e *Evictor) mayDropEarly(r *ring.Ring) bool {
	levels := e.o.State.Defaults()
	if !levels.W.IsMajority(r.EffectiveN()) {
		return false
	}
	if e.Policy() == NoEviction {
		return e.o.State.IsStrictEverywhere(0, nil)
	}
	absent, _ := r.CountVoters(func(id ring.NodeID) bool { return id != e.o.Self && !e.o.Calls.Connected(id) })
	return levels.Mode == op.Strict || absent == 1 && e.Policy() == AllKeysLRU
}

func (e *Evictor) submitDrops(keys []replica.Key, levels op.Levels) error {
	args := [][]byte{[]byte(dropName)}
	for round := 0; round < dropRounds && len(keys) > 0; round++ {
		requests := make([]op.Request, len(keys))
		for i, k := range keys {
			q := &requests[i]
			q.Op, q.DB, q.Key, q.Args, q.Levels = e.o.Ops[dropName], k.DB, k.Name, args, levels
		}
		if err := cmp.Or(e.submit(requests).wait(), e.o.Work.Err()); err != nil {
			return err
		}
		var left []replica.Key
		for i, k := range keys {
			if string(requests[i].Out) == unfinished {
				left = append(left, k)
			}
		}
		keys = left
	}
	return nil
}

// isCrowded reports whether this node is a cache that is more than half full. What has expired must then go
// before it makes the node evict living keys.
func (e *Evictor) isCrowded() bool {
	limit := e.own().Bytes
	return limit > 0 && e.size().values() > limit/2
}

// isPressed reports whether this node is pressed, or would be if its expired keys counted.
func (e *Evictor) isPressed() bool {
	own := e.own()
	return own.excess > 0 || own.isPressedBy(e.size().values())
}

// wouldEvict reports whether keys are being evicted, or would be if the expired ones of this node counted.
func (e *Evictor) wouldEvict() bool {
	return e.isAnyEvicting() || e.Policy() != NoEviction && e.isPressed()
}

// isAnyEvicting reports whether keys are being evicted for any member.
func (e *Evictor) isAnyEvicting() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range e.reports {
		if r.excess > 0 && r.Policy != NoEviction {
			return true
		}
	}
	return false
}
