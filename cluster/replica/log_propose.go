package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
	"kvstore/storage/invariant"
	"kvstore/storage/key"
	"kvstore/storage/pieces"
)

// errNotLoggable refuses an effect that the other replicas could not repeat.
var errNotLoggable = errors.New("a logged run may write only strict records and their pages")

// effect is the write of one key, ready for the local store.
type effect struct {
	key      Key
	recordAt int // where the payload has Value; 0 if it has not
	replaces int // the index of the effect before it on its key, in the applier's batch; -1 for none
	Change
	transition
}

// pendingEntry is an entry in the overlay of its leader. It owns its memory, which the next entry uses again.
type pendingEntry struct {
	log   *Log
	index uint64
	next  *pendingEntry // guarded by Log.mu

	payload []byte // the beginning of buf
	buf     []byte // also has what stays at the leader: engine keys, pages, and the heads with their roots
	effects []effect
	beside  []Record        // of all effects
	records []pendingRecord // the objects and pages of all effects
}

// The sizes of an entry's parts in memory.
const (
	entrySize  = int(unsafe.Sizeof(pendingEntry{}))
	effectSize = int(unsafe.Sizeof(effect{}))
	besideSize = int(unsafe.Sizeof(Record{}))
	recordSize = int(unsafe.Sizeof(pendingRecord{}))
)

func sizeOfEntry(bytes, effects, beside, records int) int {
	return entrySize + bytes + effects*effectSize + beside*besideSize + records*recordSize
}

// size returns the memory that the entry holds.
func (e *pendingEntry) size() int64 {
	return int64(sizeOfEntry(cap(e.buf), cap(e.effects), cap(e.beside), cap(e.records)))
}

// recycle keeps an entry for another run, unless it is large.
func (l *Log) recycle(e *pendingEntry) {
	if e.size() > maxKept {
		return
	}
	clear(e.records)
	e.next, e.buf, e.effects, e.beside, e.records = nil, e.buf[:0], e.effects[:0], e.beside[:0], e.records[:0]
	l.spare.Put(e)
}

// newEntry copies the writes of a run into an entry. Each has its change, and Replica.replace has described it. The
// caller holds their keys, but may have lent out the locks.
func (l *Log) newEntry(writes []staged, changes []Change) (*pendingEntry, error) {
	bytes, beside := binary.MaxVarintLen64, 0
	for i, w := range writes {
		n, err := prepareEffect(w.s, &changes[i])
		if err != nil {
			return nil, err
		}
		bytes, beside = bytes+n, beside+len(changes[i].Beside)
	}
	e := l.spare.Get().(*pendingEntry)
	if err := e.grow(bytes, len(writes), beside); err != nil {
		l.recycle(e)
		return nil, fmt.Errorf("%w: %w", ErrBusy, err)
	}
	e.buf = appendTokens(e.buf, len(writes), func(i int) ring.Token { return writes[i].key.Token })
	for i, w := range writes {
		e.send(&e.effects[i], w, &changes[i])
	}
	e.payload = slices.Clip(e.buf)
	for i, w := range writes {
		e.keep(&e.effects[i], w, &changes[i])
	}
	return e, nil
}

// prepareEffect encodes the part of a large collection, and returns a bound of the bytes that an entry needs for a write.
func prepareEffect(s *Scratch, c *Change) (bytes int, err error) {
	if !vclock.IsStrict(c.Value) {
		return 0, errNotLoggable
	}
	bytes = effectOverhead + 2*len(c.Key) + len(c.Value) + 2*len(c.Tally)
	for _, b := range c.Beside {
		if !key.IsPage(b.Key) && !marksObsolete(b) {
			return 0, errNotLoggable
		}
		bytes += len(b.Key) + len(b.Value)
	}
	if !vclock.IsPaged(c.Value) {
		return bytes, nil
	}
	if s.opened == nil {
		return 0, errNotLoggable
	}
	part, err := s.LoggedPart()
	return bytes + len(part), err
}

// grow gives an empty entry all the memory that it needs, so that none of it moves later. The budget counts the heap,
// so only new memory needs a reservation.
func (e *pendingEntry) grow(bytes, effects, beside int) error {
	records := effects + beside
	hasBytes := bytes <= cap(e.buf)
	if hasLists := effects <= cap(e.effects) && beside <= cap(e.beside) && records <= cap(e.records); !hasBytes || !hasLists {
		if err := budget.TryReserve(sizeOfEntry(bytes, effects, beside, records)); err != nil {
			return err
		}
		e.buf, e.effects = pieces.Grow(e.buf, bytes), slices.Grow(e.effects, effects)
		e.beside, e.records = slices.Grow(e.beside, beside), slices.Grow(e.records, records)
	}
	e.effects = e.effects[:effects]
	return nil
}

// send appends a write to the payload. If that has the record itself, f refers to it.
func (e *pendingEntry) send(f *effect, w staged, c *Change) {
	r, s := e.log.r, w.s
	sent := sentEffect{key: w.key, form: formWhole, record: c.Value}
	if vclock.IsPaged(c.Value) {
		sent.form, sent.record = formOfPart(s.BuildsOnNothing()), s.work.part
	} else if leaf, ok := r.provenLeaf(s, w.key, c.Value); ok && !s.isRepair {
		s.proof = s.appendProof(s.proof[:0], leaf^r.stripeOf(w.key.Token).pendingDelta(w.key.Token))
		sent.form, sent.delta, sent.tally, sent.proof = formFinished, c.Delta, c.Tally, s.proof
		sent.age = uint64(s.after.Newest.Time - s.oldestOf(c.Value))
	}
	e.buf = sent.append(e.buf)
	if f.Change, f.recordAt = (Change{Delta: c.Delta}), 0; !sent.isPart() {
		f.Value, f.recordAt = e.buf[sent.recordAt:][:len(c.Value)], sent.recordAt
	}
}

// oldestOf returns vclock.Object.Oldest of a write. Mostly the scratch has the object, which spares decoding it.
func (s *Scratch) oldestOf(write []byte) hlc.Timestamp {
	if o := &s.Object; len(o.Siblings) > 0 && o.NewestDot() == s.after.Newest {
		return o.Oldest()
	}
	return vclock.PeekOldest(write)
}

// keep completes f after the payload, and lists its records for the overlay.
func (e *pendingEntry) keep(f *effect, w staged, c *Change) {
	if f.Value == nil {
		f.Value = e.copy(c.Value)
	}
	f.Key, f.Tally, f.transition = e.copy(c.Key), e.copy(c.Tally), w.s.transition
	f.key, _ = KeyOf(f.Key)
	e.list(f.key.Token, Record{f.Key, f.Value}, f.Delta)
	first := len(e.beside)
	for _, b := range c.Beside {
		b = Record{e.copy(b.Key), e.copy(b.Value)}
		if e.beside = append(e.beside, b); key.IsPage(b.Key) {
			e.list(f.key.Token, b, 0)
		}
	}
	f.Beside = slices.Clip(e.beside[first:])
}

// copy returns a copy in the entry's buffer. That of nil is nil.
func (e *pendingEntry) copy(b []byte) []byte {
	if b == nil {
		return nil
	}
	e.buf = pieces.Append(e.buf, b)
	return slices.Clip(e.buf[len(e.buf)-len(b):])
}

func (e *pendingEntry) list(t ring.Token, r Record, delta uint64) {
	e.records = append(e.records, pendingRecord{Record: r, token: t, id: idOf(t, r.Key), delta: delta, entry: e})
}

// propose ends a logged run, in place of storing its writes. takeBack ends its loans, if it has any.
func (l *Log) propose(p Proposer, writes []staged, changes []Change, hasLent bool, takeBack func()) error {
	grows := func(w staged) bool { return w.key.DB != Journals && !Frees(w.s.Stored(), &w.s.Object) } // a vote may be for a deletion
	if err := l.Refusal(func() bool { return !slices.ContainsFunc(writes, grows) }); err != nil {
		takeBack()
		return err
	}
	e, err := l.newEntry(writes, changes)
	if preparer, ok := p.(Preparer); ok && hasLent && err == nil {
		preparer.Prepare(e.payload)
	}
	if takeBack(); err != nil {
		return err
	}
	if invariant.Enabled {
		l.checkRun(e)
	}
	if err := e.enterOverlay(p); err != nil {
		l.recycle(e)
		return err
	}
	if l.r.MarkHoldsData(); !l.keeps(RuleDecided) {
		return l.r.store.Apply(&e.effects[0].Change)
	}
	return nil
}

// Refusal is Replica.WriteError for all replicas of the log. Once a write has an index, nothing may refuse it.
func (l *Log) Refusal(frees func() bool) error {
	if l.o.GrowthError != nil {
		if err := l.o.GrowthError(); err != nil && !frees() {
			return err
		}
	}
	return l.r.WriteError(frees)
}

// proposeWrite is propose for a task.
func (l *Log) proposeWrite(p Proposer, s *Scratch, k Key, write []byte, hasLent bool, takeBack func()) error {
	if write == nil {
		return errNotLoggable
	}
	return l.propose(p, []staged{{s, k}}, []Change{l.r.changeOf(s, k, write)}, hasLent, takeBack)
}

// checkRun checks that a run has read the newest state of its keys, and still has their locks.
func (l *Log) checkRun(e *pendingEntry) {
	for i := range e.effects {
		st := l.r.stripeOf(e.effects[i].key.Token)
		invariant.Check(!st.mu.TryLock(), "replica: a run takes its index without the lock of a key")
		st.checkBuildsOnNewest(&e.effects[i])
	}
}
