package replog

import (
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// driver is the right to do what raft.Ready says. One goroutine has it at a time, so writes and messages keep their
// order. Nobody waits for it: a turn that finds it taken leaves its work to the holder.
type driver struct {
	isTaken      bool // guarded by Log.mu
	isAskedAgain bool // guarded by Log.mu: the holder has to make another round
	// wake has runDriver end a turn. handedOver passes it the driver, in the middle of a round.
	wake, handedOver chan struct{}

	// The rest belongs to the holder.
	ready     raft.Ready
	size      int           // of the entries in ready.Write
	peers     []*peer       // roster.all at the beginning of the round
	spared    *peer         // see Log.spared
	flushTook time.Duration // that of disk
	ended     []wait
	spent     vclock.Term
	message   wire.Message // memory for the next one, and encoded for its body
	encoded   []byte
	head      []byte // memory for that of a message, heads for those that go to a relay, and group for their peers
	heads     []byte
	group     []*peer
	hadHole   bool
	// awaitsRetry says that the engine has refused ready.Write, and that no tick has come since.
	awaitsRetry bool
	isGathering bool // in the present round; see Ending
}

const (
	// maxRounds bounds how often one turn also does the work that other turns have left to it.
	maxRounds = 4
	// maxWriteInTurn is the most that an event loop copies into the engine. That takes about a millisecond.
	maxWriteInTurn = 1 << 20
	// entryOverhead is about what an entry takes beside its data, in a batch and in the applier's queue.
	entryOverhead = 24
)

// Ending says why the caller of EndTurn has to call it again.
type Ending struct {
	// HasEndedWaits says that a Waiter was called. The next call comes at once, for what that waiter has begun.
	HasEndedWaits bool
	// IsGathering says that entries wait for those of the caller's next input; see pace.go. The next call comes after that
	// input, or without mayGather if there is none.
	IsGathering bool
}

// EndTurn does all that has become due: it ends waits, gives the engine one batch, and queues one message for each
// replica. Its caller then sends the messages, and begins the flush. Only an event loop sets mayGather.
func (l *Log) EndTurn(mayGather bool) (end Ending) {
	if !l.isDue() && l.tenure() == l.campaignTerm() {
		return end
	}
	d := &l.driver
	for round := 0; l.beginRound(round, mayGather); round++ {
		end = Ending{HasEndedWaits: l.endWaits() || end.HasEndedWaits, IsGathering: d.isGathering}
		if d.awaitsRetry {
			continue
		}
		if d.ready.Write.Number != 0 && (d.size > maxWriteInTurn || l.o.Replica.Pressed()) {
			d.handedOver <- struct{}{}
			break
		}
		l.finishRound()
	}
	return end
}

// beginRound takes what has become due, and reports whether the caller has the driver. From the second round on, the
// caller has had it.
func (l *Log) beginRound(round int, mayGather bool) bool {
	d := &l.driver
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case round == 0 && d.isTaken:
		d.isAskedAgain = true
		return false
	case round > 0 && (!d.isAskedAgain || round == maxRounds):
		if d.isTaken = false; d.isAskedAgain {
			l.markDue()
			signal(d.wake)
		}
		l.set.restless.set(l.o.Partition, l.isRestless())
		return false
	}
	l.clearDue()
	d.isTaken, d.isAskedAgain = true, false
	d.spent, d.flushTook = l.followTenure(), l.disk.flushTook
	d.awaitsRetry, l.disk.isRetryDue = l.disk.refusesWrite && !l.disk.isRetryDue, false
	isHeld := l.disk.refusesWrite || l.holdsRound()
	d.isGathering = !isHeld && mayGather && l.gathers()
	if !isHeld && !d.isGathering {
		l.beginTrip()
		d.spared = l.spared()
		d.ready = l.node.Ready()
		d.size = sizeOf(d.ready.Write.Entries)
		for i := range d.ready.Messages {
			l.meet(d.ready.Messages[i].To)
		}
	}
	d.peers = l.roster.Load().all
	for _, p := range d.peers {
		p.beginRound()
	}
	d.ended = l.takeEnded(d.ended)
	if d.isGathering {
		l.markDue()
	}
	return true
}

func sizeOf(entries []raft.Entry) (size int) {
	for i := range entries {
		size += entryOverhead + len(entries[i].Data)
	}
	return size
}

func (l *Log) endWaits() (hasEnded bool) {
	d := &l.driver
	for _, w := range d.ended {
		w.by.Decided(w.id, w.outcome)
	}
	clear(d.ended)
	hasEnded, d.ended = len(d.ended) > 0, d.ended[:0]
	return hasEnded
}

// finishRound does what the Ready of a round says.
func (l *Log) finishRound() {
	d := &l.driver
	r, needsFlush := &d.ready, false
	if d.spent != 0 {
		l.o.Tenures.EndTenure(l.o.Partition, d.spent)
	}
	if r.Write.Number != 0 {
		var err error
		if needsFlush, err = l.write(&r.Write, d.size); err != nil {
			l.keepRefused(err)
			return
		}
	}
	l.sendAll(r.Messages)
	if r.Write.Number != 0 || len(r.Committed) > 0 {
		l.noteRound(r, needsFlush)
	}
	if needsFlush {
		l.awaitFlush(r.Write.Number)
	}
	l.followHole(r.Diverged)
	*r = raft.Ready{}
}

// noteRound follows the write of a round. Only then may the applier have the entries, because it refers to them in the engine.
func (l *Log) noteRound(r *raft.Ready, needsFlush bool) {
	size := sizeOf(r.Committed)
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.Write.Restart {
		l.applier.jumpTo(r.Write.After)
	}
	if len(r.Committed) > 0 {
		l.applier.add(r.Committed, size)
		l.set.applier.commits.Add(int64(len(r.Committed)))
		l.wakeApplier()
	}
	if s := r.Write.State; s != nil {
		l.disk.state = *s
		l.endAwaits()
	}
	if r.Write.Number != 0 {
		l.noteWritten(r.Write.Number, needsFlush)
	}
	if l.disk.refusesWrite {
		l.disk.refusesWrite, l.driver.isAskedAgain = false, true
	}
}

// keepRefused keeps a write for later rounds. The replica takes no part in the log until the engine has taken it.
func (l *Log) keepRefused(err error) {
	l.driver.ready.Messages = nil
	l.mu.Lock()
	isNew := !l.disk.refusesWrite
	if isNew {
		l.disk.refusesWrite, l.driver.isAskedAgain = true, true // so a leader resigns at once
	}
	if l.mu.Unlock(); isNew {
		l.logger.Error().Err(err).Msg("the disk refuses entries of the replicated log; this replica neither leads nor acknowledges until it takes them")
	}
}

// runDriver makes the rounds that no event loop should make.
func (l *Log) runDriver() {
	for {
		select {
		case <-l.o.Work.Done():
			return
		case <-l.driver.wake:
		case <-l.driver.handedOver:
			l.finishRound()
			l.beginRound(maxRounds, false) // gives the driver back
		case <-l.pace.late.C:
			if !l.o.Work.AwaitRunning(l.o.Stopped) {
				return
			}
			l.endIfLate()
		}
		l.o.EndTurn()
	}
}
