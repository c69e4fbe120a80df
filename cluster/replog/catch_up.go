package replog

import (
	"context"
	"sync"

	"kvstore/cluster/raft"
	"kvstore/cluster/vclock/hlc"
)

// CatchUp waits until the store has all writes that were acknowledged before the call. It starts an election if the leader
// is lost. The error is raft.ErrHole, or that of the context.
//
// A store without a hole is the state at its applied index, so a snapshot of the engine then shows one moment.
func (l *Log) CatchUp(ctx context.Context) error { return l.catchUp(ctx, l.Sync) }

// Beginning is that of a write: its time, and an index that was committed by then, or 0. Its entry comes after both.
type Beginning struct {
	Time  hlc.Timestamp
	After raft.Index
}

// CatchUpSince is CatchUp for one write. A store with a hole gets that too, unless it jumps over it.
func (l *Log) CatchUpSince(ctx context.Context, began Beginning) error {
	if err := l.CatchUp(ctx); err != raft.ErrHole {
		return err
	}
	err := l.catchUp(ctx, l.syncBesideHole)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.jumped.Time >= began.Time && l.jumped.After > began.After {
		return raft.ErrHole
	}
	return err
}

// syncBesideHole is Sync for a store that may have a hole.
func (l *Log) syncBesideHole() (Mark, error) {
	if !l.Status().HasHole { // it may lead by now
		return l.Sync()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	read, err := l.node.BeginReadIndex(int(l.set.adopted.Load()))
	l.applier.hurry()
	l.markDue()
	return Mark{term: l.node.Term(), reads: readStore, read: read, seen: raft.AnyIndex}, err
}

func (l *Log) catchUp(ctx context.Context, begin func() (Mark, error)) (err error) {
	var mark Mark
	for outcome := Void; outcome != Done; {
		if !l.Status().IsServing {
			l.WantLeader()
		}
		if outcome == Void {
			mark, err = begin()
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
			l.CallForLeader()
		}
	}
	return nil
}

// CatchUpAll is CatchUp for some logs at the same time. It returns an error or nil for each.
func CatchUpAll(ctx context.Context, logs []*Log) []error {
	return AtOnce(logs, func(l *Log) error { return l.CatchUp(ctx) })
}

// AtOnce calls a function for some logs at the same time, and returns the errors in their order.
func AtOnce(logs []*Log, wait func(*Log) error) []error {
	if len(logs) == 1 {
		return []error{wait(logs[0])}
	}
	errs := make([]error, len(logs))
	var catching sync.WaitGroup
	for i, l := range logs {
		catching.Go(func() { errs[i] = wait(l) })
	}
	catching.Wait()
	return errs
}

// knowsLeader reports whether Sync can begin. The caller holds mu.
func (l *Log) knowsLeader() bool {
	isLed := l.node.IsServing() || l.node.Leader() != 0 && l.node.Leader() != l.o.Self
	return isLed && l.node.Partitions() <= int(l.set.adopted.Load())
}

// WantLeader is Tenures.WantLeader.
func (l *Log) WantLeader() { l.o.Tenures.WantLeader(l.o.Partition) }

// CallForLeader has all replicas want a leader. The one that is elected may have ended its tenure, which only it knows.
func (l *Log) CallForLeader() {
	l.WantLeader()
	l.isSurveyDue.Store(true)
	signal(l.wakeMender)
}

// Forget drops the applied entries up to an index from the tail, so that no disk gets their values again. It drops all pieces too.
func (l *Log) Forget(upTo raft.Index) {
	l.dropPrepared(func(*prepared) bool { return true })
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteTrimmed(l.node.TrimUpTo(upTo))
	l.trim(l.tailLimit())
}
