package erasure

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/plural"
)

// These steps remove what is dead, but still part of the newest record of its key.

// dropBatch is the number of expired keys that are dropped together.
const dropBatch = 1024

// dropExpired replaces the values and fields that had expired at the request by tombstones. It ends when a search finds
// none, and searches again only the slots that had some.
func (r *run) dropExpired() attempt {
	var isClean [ring.Slots]bool
	return func(ctx context.Context) (left int, failure error) {
		now, task := r.Ring(), r.Pacer.Begin(ctx)
		if now == nil {
			return math.MaxInt, errNoRing
		}
		for p := range ring.Partition(now.Q) {
			var batch []replica.Key
			drop := func() {
				if len(batch) > 0 && failure == nil {
					failure = r.DropExpired(ctx, now, p, batch, r.began)
				}
				batch = nil
			}
			first, last := now.SlotRange(p)
			for slot := first; slot <= last && now.Holds(p, r.Self); slot++ {
				if isClean[slot] {
					continue
				}
				before := left
				err := r.search(ctx, task, slot, func(found replica.Remains) {
					r.withNames[slot] = true // a dropped field leaves its name
					if left, batch = left+len(found.Expired), append(batch, found.Expired...); len(batch) >= dropBatch {
						drop()
					}
				})
				if err != nil {
					return math.MaxInt, err
				}
				isClean[slot] = left == before
			}
			drop()
		}
		return left, cmp.Or(failure, keysLeft(left))
	}
}

// collectNames removes the tombstones of the elements that were removed so far, because the member of a set is its
// name. They go by a horizon, like all tombstones, but do not wait for their age.
func (r *run) collectNames() attempt {
	upTo := max(r.Clock.Last(), hlc.FromTime(r.Now()))
	return func(ctx context.Context) (left int, _ error) {
		task := r.Pacer.Begin(ctx)
		for slot := range ring.Slot(ring.Slots) {
			if !r.withNames[slot] {
				continue
			}
			before := left
			err := r.search(ctx, task, slot, func(found replica.Remains) { left += found.NamesUpTo(upTo) })
			if err != nil {
				return math.MaxInt, err
			}
			r.withNames[slot] = left > before
		}
		if left > 0 && r.Ring() != nil {
			r.Repair.CollectNow(ctx)
		}
		return left, keysLeft(left)
	}
}

// search calls fn with all remains of a slot, a few at a time. It gives way to clients.
func (r *run) search(ctx context.Context, task *pace.Task, slot ring.Slot, fn func(replica.Remains)) error {
	for found, err := range r.Replica.RemainsIn(slot, hlc.FromTime(r.began)) {
		if err != nil {
			return err
		}
		if task.Rest(); !found.IsEmpty() {
			fn(found)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return ctx.Err()
}

func keysLeft(n int) error {
	if n == 0 {
		return nil
	}
	return fmt.Errorf("some are left in %s", plural.Of(n, "key"))
}
