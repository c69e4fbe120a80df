package erasure

import (
	"cmp"
	"context"
	"slices"

	"kvstore/cluster/liveness"
	"kvstore/cluster/raft"
	"kvstore/cluster/replog"
)

// The entries of a replicated log have values too. The engine carries the unapplied ones into each new log file, and a
// leader sends those of its tail to a replica that has lost its disk.

// entriesStep returns the step that applies all acknowledged entries. It is the zero step for a node without a log.
func (r *run) entriesStep() step {
	logs := r.Requests.Options.Logs.Replicas()
	if len(logs) == 0 {
		return step{}
	}
	r.applied = make(map[*replog.Log]raft.Index)
	apply := func(ctx context.Context) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, liveness.Limit)
		defer cancel()
		failures := slices.DeleteFunc(replog.CatchUpAll(ctx, logs), func(err error) bool { return err == nil })
		for _, log := range logs {
			r.applied[log] = log.Progress().Applied
		}
		return len(failures), cmp.Or(failures...)
	}
	return step{"applying the replicated log", func() attempt { return apply }}
}

// forgetEntries drops those entries from the tails. It comes last, so that a follower which is a moment behind needs no jump.
func (r *run) forgetEntries() {
	for log, applied := range r.applied {
		log.Forget(applied)
	}
}
