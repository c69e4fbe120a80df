package replog

import (
	"cmp"
	"context"
	"errors"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Stores reaches the stores of the other replicas. Records that come from them pass Log.TakesRepair.
type Stores interface {
	// Ask brings a question to Set.Serve of a node.
	Ask(ctx context.Context, id ring.NodeID, question []byte) (answer []byte, err error)
	// Compare gives the local store all that another one had at the call.
	Compare(ctx context.Context, p ring.Partition, with ring.NodeID) error
	// CompareTokens does that for the ranges of some width that begin at some tokens, which are sorted.
	CompareTokens(ctx context.Context, p ring.Partition, with ring.NodeID, firsts []ring.Token, width ring.Token) error
	// Pull does that for one key. It also works while the local store is damaged, or being filled.
	Pull(ctx context.Context, k replica.Key, from ring.NodeID) error
	// IsSalvaged reports whether damage may have cost the local store any record, until it is filled or an operator accepts that.
	IsSalvaged(p ring.Partition) bool
}

// longestPause bounds the pause between attempts to close a hole, which doubles.
const longestPause = 2 * time.Second

var errNoSources = errors.New("too few replicas have applied what this one lacks")

// runMender closes the holes of the store, and makes the surveys of CallForLeader and reviewMissed.
func (l *Log) runMender() {
	ctx := l.o.Work.Context()
	for pause := tickEvery; ; {
		var again <-chan time.Time
		if isSurveyDue := l.isSurveyDue.Swap(false); !l.mends() {
			if pause = tickEvery; isSurveyDue {
				l.noteCopies(l.survey(ctx, 0))
			}
			if l.reviewMissed(ctx) {
				again = time.After(longestPause)
			}
		} else {
			if err := l.compare(ctx); err != nil {
				l.logger.Debug().Err(err).Msg("the hole of this replica stays open for now")
			}
			again, pause = time.After(pause), min(2*pause, longestPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-l.wakeMender:
		case <-again:
		}
		if !l.o.Work.AwaitRunning(l.o.Stopped) {
			return
		}
	}
}

// mends reports whether the store has a hole that is to be closed now.
func (l *Log) mends() bool {
	s := l.Status()
	return s.HasHole && !s.AwaitsOrigin && (s.IsReplica || l.entering.Load() > 0)
}

// compare makes one attempt. After a success the hole may still last until the log has caught up with the store.
func (l *Log) compare(ctx context.Context) error {
	copies := l.survey(ctx, 0)
	for i := range copies {
		if c, ok := l.beginComparison(copies[i : i+1]); ok && c.After != 0 {
			switch err := l.fetchMissed(ctx, c); {
			case err == nil:
				return l.endComparison(ctx, c)
			case err != errForgotten:
				return err
			}
		}
	}
	c, ok := l.beginComparison(copies)
	if !ok {
		return errNoSources
	}
	for _, source := range c.Sources {
		if err := l.o.Stores.Compare(ctx, l.o.Partition, source.ID); err != nil {
			return err
		}
	}
	return l.endComparison(ctx, c)
}

func (l *Log) beginComparison(copies []raft.Copy) (_ raft.Comparison, ok bool) {
	l.mu.Lock()
	c, ok := l.node.BeginComparison(copies)
	l.mu.Unlock()
	return c, ok && !l.hasWaitingHeir()
}

func (l *Log) endComparison(ctx context.Context, c raft.Comparison) error {
	var now []raft.Copy
	for _, source := range c.Sources {
		now = append(now, l.ask(ctx, source.ID, 0))
	}
	if l.hasWaitingHeir() {
		return errNoSources
	}
	l.mu.Lock()
	l.node.EndComparison(c, now)
	l.noteChange()
	l.mu.Unlock()
	l.o.EndTurn()
	return nil
}

// pullBase lets the applier pass a part whose base the store lacks, or returns why it cannot. It asks whole copies first.
func (l *Log) pullBase(ctx context.Context, missing *replica.MissingBase) error {
	if !l.Status().HasHole {
		l.OpenHole()
	}
	l.openHoleOfHeirs()
	copies, failure := l.survey(ctx, 0), error(nil)
	for _, source := range copies {
		if !l.maySkipPart(missing.Index, source) {
			continue
		}
		if failure = l.o.Stores.Pull(ctx, missing.Key, source.ID); failure == nil && l.ask(ctx, source.ID, 0).Edition == source.Edition {
			l.store.LeaveOut(missing.Key, uint64(source.Applied)) // only an absent key still lacks a base up to there
			return nil
		}
	}
	for _, source := range copies {
		failure = cmp.Or(l.o.Stores.Pull(ctx, missing.Key, source.ID), failure)
	}
	return errors.Join(missing, failure)
}

func (l *Log) maySkipPart(index uint64, pulled raft.Copy) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.node.MaySkipPart(raft.Index(index), pulled)
}

// followHole tells the operator why this replica has stopped serving, and has it pass on its lead. The caller has the driver.
func (l *Log) followHole(hasDiverged bool) {
	d, hasHole := &l.driver, l.Status().HasHole
	switch {
	case hasDiverged:
		l.logger.Error().Msg("this replica has applied entries that the replicated log lacks, because a majority has lost data")
	case hasHole == d.hadHole, !l.Status().IsReplica: // holes are a part of each move
		return
	case hasHole:
		l.logger.Info().Msg("this replica lacks effects of the replicated log; it acknowledges new ones, and serves again after a comparison")
	default:
		l.logger.Info().Msg("this replica has all effects of the replicated log again")
	}
	if d.hadHole = hasHole; hasHole {
		l.WantLeader()
	}
}
