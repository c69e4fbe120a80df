package replog

import (
	"errors"
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/raft"
	"kvstore/storage"
)

// disk says how far the writes of a Log have come, by their numbers. Log.mu guards it.
type disk struct {
	// written is the last write that the engine has taken, and flushing the last one of those that waits or has waited
	// for a flush. All up to finished have ended, and the node knows that of those up to reported.
	written, flushing, finished, reported uint64
	// flushBegan is the time of the last write that has found no flush under way. flushTook is the time from then until the
	// end of the last flush, or 0 after a write that needs none.
	flushBegan time.Time
	flushTook  time.Duration
	// state is the last one that the engine has taken.
	state raft.State
	// refusesWrite says that the driver keeps a write which the engine has refused. refusesFlush says that the last
	// flush has failed. Both are tried again with each tick.
	refusesWrite, refusesFlush bool
	isRetryDue                 bool
}

func (d *disk) refuses() bool { return d.refusesWrite || d.refusesFlush }

// write gives the engine one batch, and reports whether that has to be flushed. A full disk takes it from its reserve.
func (l *Log) write(w *raft.Write, size int) (needsFlush bool, err error) {
	var joined map[int]*prepared // by their places in the write
	for i := range w.Entries {
		if p := l.takePieces(&w.Entries[i]); p != nil {
			if joined == nil {
				joined = make(map[int]*prepared)
			}
			joined[i], size = p, size-len(p.data)
		}
	}
	needsFlush, err = l.writeBatch(w, size, joined)
	for i := 0; i < len(w.Entries) && joined != nil; i++ {
		if p := joined[i]; p != nil && err == nil {
			l.freeStream(p)
		} else if p != nil {
			l.dropPieces(p)
		}
	}
	return needsFlush, err
}

func (l *Log) writeBatch(w *raft.Write, size int, joined map[int]*prepared) (needsFlush bool, err error) {
	db := l.o.DB
	b := db.NewBatch()
	defer db.ReleaseBatch(b)
	b.Grow(size)
	if w.State != nil {
		if err := l.o.Tenures.Promise(l.o.Partition, w.State.Term); err != nil {
			return false, err
		}
		l.setState(b, *w.State)
	}
	switch {
	case w.Restart:
		b.RestartStream(l.stream(), uint64(w.After))
	case w.Cut:
		b.CutEntries(l.stream(), uint64(w.After))
	}
	for i := range w.Entries {
		if e, p := &w.Entries[i], joined[i]; p != nil {
			b.JoinEntries(l.stream(), uint64(e.Index), uint64(e.Term), p.stream, storedPart(e.Data))
		} else {
			b.AppendEntry(l.stream(), uint64(e.Index), uint64(e.Term), storedPart(e.Data))
		}
	}
	if _, err = db.Apply(b); errors.Is(err, storage.ErrFull) {
		l.noteFull(size)
		b.Urgent = true
		_, err = db.Apply(b)
	}
	if err != nil {
		return false, err
	}
	return w.Flush || db.WriteLog() != nil, nil // the engine keeps what its log has refused, and a flush tells when it has that
}

// noteWritten follows write. The caller holds mu.
func (l *Log) noteWritten(number uint64, needsFlush bool) {
	d := &l.disk
	switch d.written = number; {
	case needsFlush:
		if d.finished >= d.flushing {
			d.flushBegan = time.Now()
		}
		d.flushing = number
	case d.finished >= d.flushing:
		d.finished, d.flushTook, l.driver.isAskedAgain = number, 0, true
		l.reportStored()
	}
}

// awaitFlush asks for the flush of a write, and of all earlier ones. It begins when the turn ends.
func (l *Log) awaitFlush(number uint64) {
	l.o.Flusher.Await(l.o.Flusher.Now(), flush.Urgent, (*flushWaiter)(l), number)
}

// flushWaiter implements flush.Waiter.
type flushWaiter Log

func (w *flushWaiter) Flushed(number uint64, err error) {
	l := (*Log)(w)
	l.mu.Lock()
	defer l.mu.Unlock()
	d := &l.disk
	d.flushTook = time.Since(d.flushBegan)
	switch d.refusesFlush = err != nil; {
	case err != nil:
		l.markDue()
	case number >= d.flushing:
		d.finished = d.written
	default:
		d.finished = max(d.finished, number)
	}
	l.reportStored()
}

// reportStored tells the node of the finished writes. A follower puts that off while its backlog is too long. It then
// acknowledges nothing, and the leader's window closes. The caller holds mu.
func (l *Log) reportStored() {
	d := &l.disk
	isBehind := l.applier.laterBacklog() > l.o.Limits.Backlog && l.campaignTerm() == 0
	if d.finished > d.reported && !isBehind {
		d.reported = d.finished
		l.node.Stored(d.finished)
		l.noteChange()
	}
}
