package replog

import (
	"context"
	"sync"

	"kvstore/cluster/raft"
)

// CatchUp waits until the store has all writes that were acknowledged before the call. It starts an election if the leader
// is lost. The error is raft.ErrHole, or that of the context.
//
// A store without a hole is the state at its applied index, so a snapshot of the engine then shows one moment.
func (l *Log) CatchUp(ctx context.Context) (err error) {
	var mark Mark
	for outcome := Void; outcome != Done; {
		if !l.Status().IsServing {
			l.o.Tenures.WantLeader(l.o.Partition)
		}
		if outcome == Void {
			mark, err = l.Sync()
		}
		if err == raft.ErrHole {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, tickEvery)
		if err == nil {
			outcome = l.Wait(attempt, mark)
		} else {
			_ = l.await(attempt, l.knowsLeader) // the loop asks again
		}
		isLate := attempt.Err() != nil && outcome != Done
		if cancel(); isLate && ctx.Err() != nil {
			return ctx.Err()
		} else if isLate {
			l.callForLeader()
		}
	}
	return nil
}

// CatchUpAll is CatchUp for some logs at the same time. It returns an error or nil for each.
func CatchUpAll(ctx context.Context, logs []*Log) []error {
	if len(logs) == 1 {
		return []error{logs[0].CatchUp(ctx)}
	}
	errs := make([]error, len(logs))
	var catching sync.WaitGroup
	for i, l := range logs {
		catching.Go(func() { errs[i] = l.CatchUp(ctx) })
	}
	catching.Wait()
	return errs
}

// knowsLeader reports whether Sync can begin. The caller holds mu.
func (l *Log) knowsLeader() bool {
	isLed := l.node.IsServing() || l.node.Leader() != 0 && l.node.Leader() != l.o.Self
	return isLed && l.node.Partitions() <= int(l.set.adopted.Load())
}

// callForLeader has all replicas want a leader. The one that is elected may have ended its tenure, which only it knows.
func (l *Log) callForLeader() {
	l.o.Tenures.WantLeader(l.o.Partition)
	l.isSurveyDue.Store(true)
	signal(l.wakeMender)
}

// Forget drops the applied entries up to an index from the tail, so that no disk gets their values again.
func (l *Log) Forget(upTo raft.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.node.TrimUpTo(upTo)
	l.trim(l.tailLimit())
}
