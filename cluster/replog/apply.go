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
	// isTaken says that a step is under way. awaitedFor is in ticks; see apply_rest.go.
	isTaken    bool
	awaitedFor int
}

// prelude is what has to happen before the applier stores another entry. Both may wait for long tasks.
type prelude struct {
	drops, jumps bool
	above, to    raft.Index
}

// applyAtOnce bounds the entries of one step, so that admission and reads see the progress of a long backlog.
const applyAtOnce = 1024

func (a *applier) add(committed []raft.Entry, size int) {
	a.queue, a.backlog = append(a.queue, committed), a.backlog+int64(size)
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
	for {
		select {
		case <-l.o.Work.Done():
			return
		case <-l.applier.wake:
		}
		err := l.apply(&step)
		l.o.EndTurn()
		l.digestTrimmed()
		if missing, ok := errors.AsType[*replica.MissingBase](err); ok {
			if err = l.pullBase(l.o.Work.Context(), missing); err == nil {
				continue
			}
		}
		if err == nil {
			failed = ""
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

// apply makes one step, unless another goroutine does. It asks for the next step if that is due. A turn has to end afterwards.
func (l *Log) apply(s *applierStep) error {
	a := &l.applier
	l.mu.Lock()
	if a.isTaken {
		l.mu.Unlock()
		return nil
	}
	first, campaign := a.first, l.campaignTerm()
	a.isTaken, a.first, s.parts = true, prelude{}, append(s.parts[:0], a.queue[:min(len(a.queue), applyAtOnce)]...)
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
	l.endStep(count, err != nil || count == applyAtOnce)
	l.bequeath()
	return err
}

// endStep follows a step that has applied some entries. isCutShort says that it has left others.
func (l *Log) endStep(count int, isCutShort bool) {
	a := &l.applier
	l.mu.Lock()
	defer l.mu.Unlock()
	a.isTaken = false
	if a.remove(count); isCutShort || a.first != (prelude{}) {
		signal(a.wake)
	}
	l.wakeApplier()
	if count > 0 {
		l.node.Applied(raft.Index(l.store.Applied()))
	}
	l.noteTrimmed(l.node.TrimUpTo(min(l.node.Everywhere(), l.waits.names.unsigned())))
	l.trim(l.tailLimit())
	l.reportStored()
	l.noteChange()
}
