package txn

import (
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

// Without a replicated log, a message of a journal is a wire.ReplicateMany whose first entry has the journal's key. That entry is either
//
//	the record      Nothing follows it.
//	only the term   The effects behind it are decided, and may be of an earlier term.

// maxJournalWrites bounds the writes of one journal that are under way. Each has all entries, so further
// votes share the next one. With two, a vote need not wait for a write that only drops entries.
const maxJournalWrites = 2

// maxRepeated bounds the bytes that a write repeats of one that is under way, for each millisecond of a round trip.
// Beyond that, further large entries wait for that one, which costs less than logging it again. Small ones never do.
const maxRepeated = 4 << 10

// confirmation waits until a majority has stored a journal.
type confirmation struct {
	within    time.Duration // how long the write may take, if that is more than usual
	riding    []*writes.Job // whose replies may travel with the record
	rider     inflight.Rider
	isShared  bool        // by a group
	isDurable bool        // see replicate.Payload
	then      func(error) // must not block
}

// journalWrite is a message of a journal. With the record it is also the task that stores it here.
type journalWrite struct {
	c         *Coordinator
	to        replicate.Target
	rep       replicate.Replication
	inLog     logged.Run
	enc       []byte // the entries of the message
	proofs    []byte // of those; they lie behind them in the memory of enc
	links     []byte // of the effects in the journal that are sent for the first time
	j         *openJournal
	size      int // of an overflow record, until it is stored
	logged    int // the bytes that a replicated log has to carry
	waiting   []confirmation
	replies   []replicate.ReplyList
	version   journal.Version
	isDurable bool // see replicate.Payload
	isShared  bool // likewise
	urgency   flush.Urgency
	pass      reads.BarrierPass
	ended     func(error)
}

// confirm has a majority store the present entries, or later ones.
func (j *openJournal) confirm(c confirmation) {
	j.c.journals.mu.Lock()
	j.next = append(j.next, c)
	j.c.journals.mu.Unlock()
	j.writeNext()
}

// confirmNow is confirm, and waits.
func (j *openJournal) confirmNow() error {
	return j.c.await(func(then committer) { j.confirm(confirmation{then: then.committed}) })
}

// writeNext begins a write for the confirmations that wait, unless too many are under way.
func (j *openJournal) writeNext() {
	var waiting []confirmation
	j.c.journals.mu.Lock()
	size := j.book.Size()
	if len(j.next) > 0 && j.mayWrite() {
		waiting, j.next, j.lastSize = j.next, nil, size
		j.writing++
	}
	j.c.journals.mu.Unlock()
	if waiting == nil {
		return
	}
	w, err := j.newWrite(j.c.node.View(), op.Quorum)
	if w.waiting, w.ended = waiting, w.confirmed; err != nil {
		w.confirmed(err)
		return
	}
	for _, c := range waiting {
		w.to.Deadline.AllowWork(time.Now(), c.within)
		w.isDurable, w.isShared = w.isDurable || c.isDurable, w.isShared || c.isShared
	}
	if j.overflow != nil {
		j.c.node.Options.Replica.Do(w)
		return
	}
	w.size = size
	j.c.node.Options.Replica.Resume(w) // a worker makes the copies, without the lock of other keys
}

// mayWrite reports whether a further write may begin. The caller holds journals.mu.
func (j *openJournal) mayWrite() bool {
	isLarge := j.book.Size()-j.lastSize > maxRepeated
	if j.writing > 0 && isLarge && j.lastSize > maxRepeated*int(max(j.c.node.View().RoundTrip().Milliseconds(), 1)) {
		return false
	}
	return j.writing < vary.JournalWrites.Or(maxJournalWrites)
}

// newWrite returns a message that some replicas have to acknowledge. The error says that they are too few.
func (j *openJournal) newWrite(v *quorum.View, level op.Level) (*journalWrite, error) {
	w := &journalWrite{c: j.c, j: j}
	w.to.Aim(v, j.key, op.Levels{R: op.Quorum, W: level, Mode: op.Strict})
	w.to.Deadline, w.to.Strict = j.c.node.Deadline(time.Now(), j.c.journalTimeout(), j.c.node.Limit(true)), true
	w.rep.Init(j.c.replicas, w, &w.to)
	w.inLog.Begin(j.log, j.of)
	return w, w.rep.FindMajority()
}

// Key implements replica.Task.
func (w *journalWrite) Key() replica.Key { return w.to.Key }

// Keep implements replica.Task and replicate.Write. Nothing is borrowed.
func (w *journalWrite) Keep() {}

// Size implements replica.Sizer and replicate.Write.
func (w *journalWrite) Size() int { return w.size }

// Repairs implements replica.Repairer: the book has all that the record had.
func (w *journalWrite) Repairs(err error) bool { return message.IsDamage(err) }

// Apply implements replica.Task. The lock of the key gives the versions of the record the order of the book.
func (w *journalWrite) Apply(s *replica.Scratch) ([]byte, error) {
	c, j := w.c, w.j
	if c.node.View().Changed(w.to.Partition, w.to.View) {
		return nil, message.ErrMoved
	}
	c.journals.mu.Lock()
	entries, current := j.book.Entries()
	size, closed := j.book.Size(), j.closed
	w.isDurable = w.isDurable || c.mustFlush(term.FlushVote, j.book.AwaitsSpreadVote())
	w.links, j.links = append(j.links, w.links...), nil
	votes := j.book.Unconfirmed()
	c.journals.mu.Unlock()
	if closed || !j.leads() {
		return nil, term.ErrSuperseded
	}
	if err := w.admitToLog(entries[len(entries)-votes:]); err != nil {
		return nil, err
	}
	at, err := c.node.Options.Clock.After(max(s.Object.Time(), c.node.Options.Replica.Collected(w.to.Key.Token)))
	if err != nil {
		return nil, c.node.Options.Replica.WaitForClock(c.node.Options.Clock, err)
	}
	value := recycle.Grow(s.Buf[:0], 2*size+usualOverhead) // the record follows its value
	for i := range entries {
		value = entries[i].Append(value)
	}
	o, dot := &s.Merged, vclock.Dot{Node: c.node.Incarnation(w.to.View, w.to.Partition), Time: at}
	o.Reset()
	o.Context.Add(dot)
	o.Siblings, o.Term = append(o.Siblings, vclock.Sibling{Dot: dot, Kind: vclock.String, Value: value}), j.tenure.Term
	s.Buf = o.Append(value)
	record := s.Buf[len(value):]
	if w.version, w.logged = current, len(record); j.log != nil {
		return record, nil
	}
	w.enc = recycle.Grow(nil, len(w.to.Key.Name)+len(record)+2*message.EntryOverhead+replica.MaxProof)
	w.enc = message.AppendEntry(w.enc, 0, w.to.Key, record)
	if w.proofs = w.enc[len(w.enc):]; w.rep.WantsProofs() {
		s.ProofTo = &w.proofs
	}
	s.InOrder = c.reads.EnterBarrier(s, w.to.View, w.to.Partition, &w.pass)
	return record, w.rep.AddHints(s, len(record))
}

// Done implements replica.Task.
func (w *journalWrite) Done(err error) {
	defer w.c.reads.LeaveBarrier(w.pass)
	if w.size = 0; err != nil {
		w.rep.UndoHints()
		w.confirmed(w.noteRefusal(message.StoreError(err)))
		return
	}
	w.begin()
}

func (w *journalWrite) begin() {
	if w.to.Key.Name = nil; w.j.log != nil {
		w.awaitCommit()
		return
	}
	w.to.AllowTransfer(len(w.enc))
	w.replies = w.listReplies()
	w.rep.Start(&replicate.Payload{
		Object: w.enc, Links: w.links, Proofs: w.proofs, Replies: w.replies, IsList: true, Fenced: true,
		IsShared: w.isShared, IsDurable: w.isDurable, Urgency: w.urgency,
	}, time.Now())
}

// Replicated implements replicate.Write.
func (w *journalWrite) Replicated(o replicate.Outcome) { w.ended(o.Err) }

// confirmed ends a write of the record.
func (w *journalWrite) confirmed(err error) {
	j := w.j
	if err == nil {
		j.exists.Store(true)
	}
	j.change(func() {
		if j.writing--; err == nil {
			j.book.Confirm(w.version)
		}
	})
	for _, c := range w.waiting {
		if err == nil && j.log == nil { // otherwise a node may hold its replies back for ever
			w.noteDelivered(c.riding)
		}
		c.then(err)
	}
	for _, l := range w.replies {
		recycle.Release(l.Body)
	}
	w.enc, w.links = recycle.Release(w.enc), recycle.Release(w.links)
	j.writeNext()
}

// spread merges the effects of a committed entry here, and has a majority store them in the journal's term. sent is
// called once later writes of their keys would follow them.
func (j *openJournal) spread(e journal.Entry, sent func()) error {
	w, err := j.newWrite(j.c.node.View(), op.Quorum)
	if err != nil {
		return err
	}
	w.setEffects(e.Effects, nil)
	w.isDurable = j.mustFlushEffects(e)
	if err := w.mergeHere(); err != nil {
		return err
	}
	w.to.Deadline.AllowWork(time.Now(), j.c.journalTimeout()+2*deadline.SizeTime(len(e.Effects), len(e.Keys))) // the merge may have taken long
	w.rep.DeferHints()
	return j.c.await(func(then committer) {
		w.ended = then.committed
		w.begin()
		sent()
	})
}

// mergeHere merges the message into the local copy. A part of a collection builds on a version that a
// majority has, so one of the other replicas can close a gap.
func (w *journalWrite) mergeHere() error {
	c := w.c
	var before replica.Key
	for pos := 0; ; pos++ {
		gap, err := c.reads.MergeEntries(w.to.View, w.to.Key, w.enc)
		if err != replica.ErrGap {
			return err
		}
		if gap.Token != before.Token {
			pos, before = 0, gap
		}
		if pos == len(w.to.View.Lists[w.to.Partition]) {
			return op.ErrNoQuorum
		}
		if from := w.to.View.PeerAt(w.to.Partition, pos); from.ID != w.to.View.Self && from.Reach() == quorum.Up {
			_ = c.reads.Pull(c.node.Tasks.Context(), gap, from.ID, replica.MergeRule{}) // the next merge shows whether that has helped
		}
	}
}
