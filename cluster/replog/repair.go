package replog

import (
	"context"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// This file has what anti-entropy needs of a log: it must bring no store ahead of its log, and collect no tombstone
// that an unapplied entry could follow. *Log implements merkle.Log.

// applyWithin bounds the wait for a horizon or an index. It covers an election.
const applyWithin = 3 * time.Second

// Applied returns the index up to which the store has applied entries.
func (l *Log) Applied() (index uint64, hasHole bool) {
	own := l.describe()
	return uint64(own.Applied), own.Hole != 0 || l.Status().AwaitsOrigin
}

// Last returns the index of the last entry, committed or not.
func (l *Log) Last() uint64 {
	_, index := l.End()
	return index
}

// End is Last with the term of that entry.
func (l *Log) End() (term vclock.Term, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.node.End()
	return end.Term, uint64(end.Index)
}

// AwaitCovering waits a moment until this replica has stored each committed entry of a log with that End. That needs no majority.
func (l *Log) AwaitCovering(ctx context.Context, term vclock.Term, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, applyWithin)
	defer cancel()
	covers := func() bool { return l.node.Covers(raft.Position{Term: term, Index: raft.Index(index)}) }
	return l.awaitWithLeader(ctx, covers, nil) == nil
}

// AwaitApplied waits a moment until the store has the effects of all entries up to an index that is committed.
func (l *Log) AwaitApplied(ctx context.Context, index uint64) (hasAll bool) {
	isDecided := func() bool {
		hasAll = l.node.HasAll(raft.Index(index))
		return hasAll || l.node.Copy().Hole != 0
	}
	ctx, cancel := context.WithTimeout(ctx, applyWithin)
	defer cancel()
	_ = l.awaitWithLeader(ctx, isDecided, nil) // hasAll tells
	return hasAll
}

// HasOnlyJumped returns that of the Status.
func (l *Log) HasOnlyJumped() bool { return l.Status().HasOnlyJumped }

// SetDamaged sets Status.IsDamaged.
func (l *Log) SetDamaged(isDamaged bool) {
	l.mu.Lock()
	isNew := isDamaged && !l.isDamaged
	l.isDamaged = isDamaged
	l.noteChange()
	if l.mu.Unlock(); isNew {
		l.WantLeader()
	}
}

// Reflects follows the reading of records for another replica. It returns the highest index that they may reflect.
func (l *Log) Reflects() (index uint64, err error) {
	index = uint64(l.describe().Reflects)
	if !l.o.Flusher.IsAlways() { // or a power failure could leave records whose entries no log has
		err = l.o.DB.Sync()
	}
	return index, err
}

// TakesRepair reports whether the store may take records that reflect an index. Otherwise the log is about to bring them.
// A store with a hole takes all, once the engine has that index.
func (l *Log) TakesRepair(ctx context.Context, reflects uint64) (takes bool, err error) {
	from := raft.Copy{Reflects: raft.Index(reflects)}
	err = l.await(ctx, func() bool {
		takes = l.node.TakesRepair(from)
		return !takes || from.Reflects <= max(l.node.Copy().Applied, l.disk.state.Repaired)
	})
	if !takes && !l.Status().IsServing {
		l.CallForLeader()
	}
	return takes && err == nil, err
}

// OpenHole says that the store may lack any record, or is about to replace some. The replica neither serves nor votes until a
// comparison has closed the hole.
func (l *Log) OpenHole() {
	l.mu.Lock()
	l.node.OpenHole()
	l.noteChange()
	l.mu.Unlock()
	l.o.EndTurn()
}

// HasAgreed reports whether the store has all effects up to a horizon that will ever be committed.
func (l *Log) HasAgreed(horizon hlc.Timestamp) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.node.Agreed() >= horizon || l.agreedApart >= horizon
}

// AgreeApart is Agree for one of a half of the replicas, which no leader can serve. Each of them must have applied its log, which
// ends at the same index. So they have all that is committed.
func (l *Log) AgreeApart(horizon hlc.Timestamp, last uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.node.Copy()
	if entries, _ := l.node.Unapplied(); len(entries) > 0 || own.Hole != 0 || uint64(own.Applied) != last {
		return false
	}
	l.agreedApart = max(l.agreedApart, horizon)
	return true
}

// Agree has the leader append a horizon, and waits a moment for HasAgreed.
func (l *Log) Agree(ctx context.Context, horizon hlc.Timestamp) bool {
	ctx, cancel := context.WithTimeout(ctx, applyWithin)
	defer cancel()
	for !l.HasAgreed(horizon) && !l.Status().HasHole && ctx.Err() == nil {
		l.proposeHorizon(horizon)
		l.survey(ctx, horizon)
		attempt, cancel := context.WithTimeout(ctx, tickEvery)
		_ = l.await(attempt, func() bool { return l.node.Agreed() >= horizon }) // the loop asks again
		cancel()
	}
	return l.HasAgreed(horizon)
}

// proposeHorizon appends a horizon if this replica leads. Otherwise it asks for a leader.
func (l *Log) proposeHorizon(horizon hlc.Timestamp) {
	if l.o.Clock.Observe(horizon) != nil { // or runs would fail until this clock has passed it
		return
	}
	l.mu.Lock()
	at, err := l.node.ProposeHorizon(horizon, appendHorizon(nil, horizon))
	if err == nil {
		l.proposed = at
		l.markDue()
	}
	if l.mu.Unlock(); err != nil {
		l.WantLeader()
	}
	l.o.EndTurn()
}

// await blocks until a condition holds. That runs under mu, and may give the next round something to do.
func (l *Log) await(ctx context.Context, holds func() bool) error {
	for {
		l.mu.Lock()
		if holds() {
			l.mu.Unlock()
			return nil
		}
		if l.changed == nil {
			l.changed = make(chan struct{})
		}
		changed := l.changed
		l.pace.isHurried = true
		l.applier.hurry()
		l.markDue()
		l.mu.Unlock()
		l.o.EndTurn()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// endAwaits has each await check its condition again. The caller holds mu.
func (l *Log) endAwaits() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}
