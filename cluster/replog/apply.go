package replog

import (
	"errors"
	"slices"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/storage/invariant"
)

// applier is the work for the goroutine that stores committed entries. Log.mu guards it.
type applier struct {
	wake chan struct{}
	// queue has the committed entries that are not applied yet, as parts of the tail. backlog is their size.
	queue   [][]raft.Entry
	backlog int64
	first   prelude
	rests
}

// prelude is what has to happen before the applier stores another entry. Both may wait for long tasks.
type prelude struct {
	drops, jumps bool
	above, to    raft.Index
}

// applyAtOnce bounds the entries of one step, so that admission and reads see the progress of a long backlog.
const applyAtOnce = 1024

func (a *applier) add(committed []raft.Entry, size int) {
	if len(committed) > 0 {
		a.queue, a.backlog = append(a.queue, committed), a.backlog+int64(size)
		a.commits += len(committed)
		signal(a.wake)
	}
}

// laterBacklog is the backlog behind the first entry, which may be a large one.
func (a *applier) laterBacklog() int64 {
	if len(a.queue) == 0 {
		return 0
	}
	return a.backlog - int64(sizeOf(a.queue[0][:1]))
}

// dropAbove has the overlay of a deposed leader drop the entries that may be replaced.
func (a *applier) dropAbove(commit raft.Index) {
	if !a.first.drops {
		a.first.drops, a.first.above = true, commit
	}
	signal(a.wake)
}

func (a *applier) jumpTo(applied raft.Index) {
	invariant.Check(len(a.queue) == 0, "replog: the log jumps over entries that the applier still has")
	a.first.jumps, a.first.to = true, applied
	signal(a.wake)
}

// remove takes some applied entries out of the queue.
func (a *applier) remove(count int) {
	parts := 0
	for count > 0 {
		part := a.queue[parts]
		n := min(count, len(part))
		a.queue[parts], a.backlog, count = part[n:], a.backlog-int64(sizeOf(part[:n])), count-n
		if n == len(part) {
			parts++
		}
	}
	a.queue = slices.Delete(a.queue, 0, parts)
}

// runApplier applies the committed entries, at the leader and at followers. After an error it tries again with each tick.
func (l *Log) runApplier() {
	var step applierStep
	var failed string
	timer := time.NewTimer(restFor)
	defer timer.Stop()
	for {
		select {
		case <-l.o.Work.Done():
			return
		case <-l.applier.wake:
		}
		err := l.apply(&step)
		l.bequeath()
		l.o.EndTurn()
		l.digestTrimmed()
		if missing, ok := errors.AsType[*replica.MissingBase](err); ok {
			if err = l.pullBase(l.o.Work.Context(), missing); err == nil {
				continue // without a rest
			}
		}
		if err == nil {
			failed = ""
			l.rest(timer)
			continue
		}
		if text := err.Error(); text != failed && l.o.Work.Err() == nil {
			failed = text
			l.logger.Warn().Err(err).Msg("this replica cannot apply a committed entry of the replicated log; it serves no strict keys until it can")
		}
		select {
		case <-l.o.Work.Done():
		case <-time.After(tickEvery):
		}
	}
}

// applierStep is the memory of one step of the applier.
type applierStep struct {
	parts   [][]raft.Entry
	entries []replica.Entry
}

// apply makes one step, and asks for another if entries remain.
func (l *Log) apply(s *applierStep) error {
	a := &l.applier
	l.mu.Lock()
	first, campaign := a.first, l.campaignTerm()
	a.first, s.parts = prelude{}, append(s.parts[:0], a.queue[:min(len(a.queue), applyAtOnce)]...)
	l.mu.Unlock()

	if first.drops {
		l.store.Drop(uint64(first.above))
	}
	if first.jumps {
		l.store.Jump(uint64(first.to))
	}
	s.entries = s.entries[:0]
	for _, part := range s.parts {
		for i := range min(len(part), applyAtOnce-len(s.entries)) {
			e := &part[i]
			stored := storedPart(e.Data)
			run, _ := parseEntry(new(raft.Entry), stored) // it was checked when it came
			s.entries = append(s.entries, replica.Entry{
				Index: uint64(e.Index), Payload: run.payload, Offset: len(stored) - len(run.payload),
				IsInherited: e.Term < campaign, IsUnseen: run.flags&flagUnseen != 0,
			})
		}
	}
	count, err := l.store.Apply(s.entries)
	clear(s.parts)
	clear(s.entries)

	l.mu.Lock()
	defer l.mu.Unlock()
	if a.remove(count); len(a.queue) > 0 {
		signal(a.wake)
	}
	if count > 0 {
		l.node.Applied(raft.Index(l.store.Applied()))
	}
	l.noteTrimmed(l.node.TrimUpTo(min(l.node.Everywhere(), l.waits.names.unsigned())))
	l.trim(l.tailLimit())
	l.reportStored()
	l.noteChange()
	return err
}
