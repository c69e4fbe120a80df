package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/merkle"
	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
)

// Local has the parts of a node that keep values. All fields are required.
type Local struct {
	Self ring.NodeID
	Ring func() *ring.Ring
	// Now is the physical clock, by which keys expire.
	Now      func() time.Time
	Clock    *hlc.Clock
	Engine   *storage.DB
	Replica  *replica.Replica
	Requests *nodestate.Node
	Repair   *merkle.Keeper
	Pacer    *pace.Pacer
	// Purging is that of package keyspace, and DropExpired that of package evict.
	Purging     func() bool
	DropExpired func(ctx context.Context, r *ring.Ring, p ring.Partition, keys []replica.Key, at time.Time) error
	// HasForeign reports whether the node has records of a partition that it does not replicate.
	HasForeign func(*ring.Ring, ring.Partition) bool
	// DropCheckpoints removes those of flushes. AwaitBackup waits until the staged backup, if any, is removed.
	DropCheckpoints func() error
	AwaitBackup     func(context.Context) error
}

// attempt tries to complete a step. With an error, left says how much of the step remains, so a lower number is progress.
type attempt func(context.Context) (left int, err error)

// step is a part of a run. begin is called when its turn has come. The zero step is left out.
type step struct {
	name  string
	begin func() attempt
}

// run is one call of Local.Run.
type run struct {
	*Local
	began time.Time
	// withNames has the slots that may have the names of removed members.
	withNames [ring.Slots]bool
	applied   map[*replog.Log]raft.Index // after the last step for their entries
}

// Run removes the values that are dead by now from the node's files. It goes on after a step has failed, so that as
// much goes as can, and returns the first failure.
func (l *Local) Run(ctx context.Context, report func(Progress)) error {
	r := &run{Local: l, began: l.Now()}
	checkpoints := step{"dropping the checkpoints of flushes", r.dropCheckpoints}
	flushed, replicas := step{"removing flushed keys", r.awaitPurge}, step{"comparing replicas", r.compare}
	entries := r.entriesStep()
	failure := take(ctx, report,
		checkpoints, // their links would make each rewrite need new space
		entries,     // brings the deletions, and the values that they delete
		flushed,     // no comparison is complete during a purge
		replicas,    // brings the journals
		step{"waiting for transactions", r.awaitJournals},
		replicas, // brings the effects of their entries
		flushed,  // a member that has returned may have told of a flush
		step{"removing expired values", r.dropExpired},
		step{"removing the names of removed members", r.collectNames},
		entries, // no log file takes an earlier entry along any more
		step{"removing the pages of deleted collections", r.sweep},
	)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	failure = cmp.Or(failure, l.Engine.Erase(ctx, report))
	r.forgetEntries()
	// A flush or a backup may have linked the old tables meanwhile.
	return cmp.Or(failure, take(ctx, report, checkpoints, step{"waiting for a backup", r.awaitBackup}))
}

// take takes steps, and returns the first failure. They share their patience, because an absent member fails many.
func take(ctx context.Context, report func(Progress), steps ...step) (failure error) {
	p := newPatience()
	for _, s := range steps {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if s.begin == nil {
			continue
		}
		report(Progress{Step: s.name})
		try, least := s.begin(), math.MaxInt
		err := p.repeat(ctx, func() error {
			left, err := try(ctx)
			if left < least && failure == nil {
				p.renew()
			}
			least = min(least, left)
			return err
		})
		if err != nil && failure == nil {
			failure = fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return failure
}

func (r *run) dropCheckpoints() attempt {
	return func(context.Context) (int, error) { return 0, r.DropCheckpoints() }
}

func (r *run) awaitBackup() attempt {
	return func(ctx context.Context) (int, error) { return 0, r.AwaitBackup(ctx) }
}

// awaitPurge waits for the purge of the flushes so far, however long that works.
func (r *run) awaitPurge() attempt {
	var horizons [replica.Databases]hlc.Timestamp
	for db := range horizons {
		horizons[db] = r.Replica.Horizon(uint8(db))
	}
	return func(ctx context.Context) (int, error) {
		for db := 0; db < len(horizons); {
			isPurging := r.Purging() && r.Engine.WriteError() == nil
			if r.Replica.Purged(uint8(db)) >= horizons[db] {
				db++
			} else if !isPurging || !work.Sleep(ctx.Done(), shortestPause) {
				return len(horizons) - db, cmp.Or(r.Engine.WriteError(), errors.New("some are left"))
			}
		}
		return 0, nil
	}
}

// sweep deletes the pages of the collections that were deleted so far.
func (r *run) sweep() attempt {
	return func(ctx context.Context) (int, error) {
		task := r.Pacer.Begin(ctx)
		done, err := r.Replica.SweepAll(func() bool { task.Rest(); return ctx.Err() == nil })
		if !done {
			return 0, cmp.Or(err, errors.New("a collection is being copied"))
		}
		return 0, nil
	}
}
