package erasure

import (
	"context"

	"kvstore/cluster/liveness"
)

// The entries of a replicated log have values too. The engine carries the unapplied ones into each new log file, and a
// leader sends those of its tail to a replica that has lost its disk.

// entriesStep returns the step that applies all acknowledged entries. It is the zero step for a node without a log.
func (r *run) entriesStep() step {
	log := r.Requests.Options.Logs.OfReplica(0)
	if log == nil {
		return step{}
	}
	apply := func(ctx context.Context) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, liveness.Limit)
		defer cancel()
		err := log.CatchUp(ctx)
		r.applied = log.Progress().Applied
		return 0, err
	}
	return step{"applying the replicated log", func() attempt { return apply }}
}

// forgetEntries drops those entries from the tail. It comes last, so that a follower which is a moment behind needs no jump.
func (r *run) forgetEntries() {
	if log := r.Requests.Options.Logs.Of(0); log != nil {
		log.Forget(r.applied)
	}
}
