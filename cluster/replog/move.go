package replog

import (
	"context"
	"errors"
	"fmt"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
)

// The steps of a move wait for the log; package raft has the reasons.
//
//	the new replica         copies the store while it follows the log, and then calls Enter
//	one without a successor calls HandOver for each replica that stays
//	the former replica      calls Leave once the ring does without it, and then drops its store
//
// A Log outlasts its store. It is idle then, and may enter again.

var (
	errNoMember = errors.New("the replicated log does not count this node yet")
	errIsMember = errors.New("the replicated log still counts this node")
	errChanging = errors.New("the members of the replicated log are still changing")
	errLags     = errors.New("the other replica has not applied the replicated log yet")
)

// SetTarget follows a newer ring. A turn has to end afterwards.
func (l *Log) SetTarget(t raft.Target) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.node.SetTarget(t)
	l.setRoster(t)
	l.pace.isHurried = true
	l.noteChange()
}

// Enter waits until the partner of a move is a member, and its store has all acknowledged writes. Only during the call does a
// partner compare its store, so the paced copy comes first.
func (l *Log) Enter(ctx context.Context) error {
	l.entering.Add(1)
	defer l.entering.Add(-1)
	signal(l.wakeMender)
	isMember := func() bool {
		m, own := l.node.Membership(), l.node.Copy()
		isSound := own.Hole == 0 && own.Standing == raft.Votes
		return isSound && m.Has(l.o.Self) && m.Index <= own.Applied
	}
	if err := l.awaitWithLeader(ctx, isMember, nil); err != nil {
		return fmt.Errorf("%w: %w", errNoMember, err)
	}
	return l.CatchUp(ctx)
}

// HandOver waits until another replica has applied all acknowledged writes, and the members are those of the target.
func (l *Log) HandOver(ctx context.Context, to ring.NodeID) error {
	if err := l.CatchUp(ctx); err != nil {
		return err
	}
	if err := l.awaitWithLeader(ctx, l.node.IsOnTarget, nil); err != nil {
		return fmt.Errorf("%w: %w", errChanging, err)
	}
	for needs := l.describe().Applied; ; {
		if other := l.ask(ctx, to, 0); other.Applied >= needs && other.Hole == 0 {
			return nil
		}
		if !work.Sleep(ctx.Done(), tickEvery) {
			return fmt.Errorf("%w: %w", errLags, ctx.Err())
		}
	}
}

// Leave waits until the log does without this node. The store then has a hole, so the caller may drop it.
func (l *Log) Leave(ctx context.Context) error {
	if err := l.await(ctx, func() bool { return !l.node.AwaitsOrigin() }); err != nil || !l.HasBegun() {
		return err
	}
	if err := l.awaitWithLeader(ctx, l.node.MayLeave, l.node.AskToLeave); err != nil {
		return fmt.Errorf("%w: %w", errIsMember, err)
	}
	l.OpenHole()
	l.Forget(raft.AnyIndex)
	return l.await(ctx, func() bool { return l.disk.state.Hole != 0 && l.disk.state.Standing != raft.Votes })
}

// MustLeave reports whether the ring does without this node, whose store still counts for the log.
func (l *Log) MustLeave() bool {
	s := l.Status()
	return !l.isNamed() && (s.AwaitsOrigin || l.HasBegun() && !s.HasHole)
}

// HasBegun reports whether this replica has heard of a leader or a candidate. A partition without strict keys needs none.
func (l *Log) HasBegun() bool { return l.Status().Term != 0 }

// isNamed reports whether this node is a replica or the partner.
func (l *Log) isNamed() bool { return l.roster.Load().target.Has(l.o.Self) }

// awaitWithLeader is await for something that only a leader brings about. ask may be nil. It runs under mu, once for each tick.
func (l *Log) awaitWithLeader(ctx context.Context, holds func() bool, ask func()) error {
	for {
		if ask != nil {
			l.mu.Lock()
			ask()
			l.mu.Unlock()
		}
		attempt, cancel := context.WithTimeout(ctx, tickEvery)
		err := l.await(attempt, holds)
		if cancel(); err == nil || ctx.Err() != nil {
			return err
		}
		l.CallForLeader()
	}
}
