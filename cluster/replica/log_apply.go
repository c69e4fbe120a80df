package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/invariant"
)

// Entry is a committed entry of a Log.
type Entry struct {
	Index uint64
	// Payload is what Propose has got, or empty for an entry without effects.
	Payload []byte
	// Offset is where Payload begins in the entry of the store's stream. The store refers to those bytes, so that it
	// logs a record only once.
	Offset int
	// IsInherited says that the entry's leader may not have reported its writes; see Observer.Stored.
	IsInherited bool
	// IsUnseen says that the payload is from AppendPayload, so that not even the leader has it in its overlay. That leader must
	// let no run use a key that the entry changes, until it is applied.
	IsUnseen bool
}

var errNotDropped = errors.New("the overlay has entries that the log has replaced")

// Apply stores committed entries, which follow the applied index without a gap, and returns how many. The store's
// stream must have them. It stores each entry whole, in one batch with the applied index. It may block, and the caller
// commits the store's log afterwards.
//
// Apply judges no entry: a record of the store that is later than an effect stays, and all else is stored. It stops
// early with a *MissingBase, or if the store cannot be read or written. Then the caller passes the rest again.
func (l *Log) Apply(entries []Entry) (applied int, err error) {
	for applied < len(entries) && err == nil {
		l.r.AwaitStore()
		var n int
		n, err = l.applier.round(entries[applied:])
		applied += n
	}
	return applied, err
}

const (
	// A round takes no further entry once it has roundEffects effects. It holds the locks of their keys, for which event
	// loops may wait. So many small effects take about a millisecond.
	roundEffects = 512
	// roundPayloads and roundMemory do the same for its payloads, and for its part of the overlay. They let the edits of a hot
	// collection share the inner pages of its tree, within a few milliseconds.
	roundPayloads, roundMemory = 4 * large, 4 << 20
)

// applier stores entries in rounds. A round locks the keys of some entries, stages their effects, and stores them in
// one batch. An entry that has to read what the batch is about to store begins another round. A long entry, or one
// that needs the disk, has a round of its own. That lends out its locks, as does a round that joins parts.
type applier struct {
	log   *Log
	r     *Replica
	store EntryStore

	mu        sync.Mutex // guards the rest, and is held during a round
	omissions []omission
	group     Group

	// These describe the round.
	planned []plannedEntry
	tokens  []ring.Token
	own     []*pendingEntry // the first entries of the overlay
	sent    []sentEffect    // of the other entries
	made    []effect        // memory for each of sent
	keys    []byte          // their engine keys
	merges  []*Scratch      // borrowed for their merges
	edits   vclock.Elements // of the parts that are being joined

	// batch has the effects that are staged, up to the entry with the index staged.
	batch  []*effect
	staged uint64
	leaves leafFilter // of the batch

	// These are memory for changesOfBatch.
	changes []Change
	beside  []Record
	written map[string]struct{}
}

// plannedEntry is an entry of a round.
type plannedEntry struct {
	*Entry
	own      *pendingEntry // nil unless the overlay has the entry
	from, to int           // otherwise its effects in applier.sent
}

// round applies some of the first entries, and returns how many.
func (a *applier) round(entries []Entry) (applied int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.log.Applied()
	isLong, err := a.plan(entries)
	if len(a.planned) > 0 { // an error of a later entry comes again in the next round
		err = a.run(isLong || a.joinParts())
	}
	if _, waits := err.(*Wait); waits {
		a.warm()
		if _, err = a.plan(entries[a.log.Applied()-before:][:1]); err == nil {
			err = a.run(true)
		}
	}
	a.reset()
	return int(a.log.Applied() - before), err
}

// plan chooses the entries of a round, and reports whether that is one long entry. After an error it has chosen those
// before it.
func (a *applier) plan(entries []Entry) (isLong bool, err error) {
	a.reset()
	entries = entries[:min(len(entries), roundEffects)]
	a.own = a.log.appendFirst(a.own, len(entries))
	own, payloads, memory := a.own, 0, 0
	hasRoom := func() bool { return len(a.tokens) < roundEffects && payloads < roundPayloads && memory < roundMemory }
	for i := 0; i < len(entries) && hasRoom() && !isLong; i++ {
		p := plannedEntry{Entry: &entries[i], from: len(a.sent)}
		if want := a.staged + uint64(i) + 1; p.Index != want {
			return false, fmt.Errorf("apply entry %d: entry %d is next", p.Index, want)
		}
		size := len(p.Payload)
		if isSeen := size > 0 && !p.IsUnseen; len(own) > 0 && (isSeen || own[0].index <= p.Index) {
			p.own, own, size = own[0], own[1:], len(own[0].buf)
		}
		if isLong = size > large; isLong && i > 0 {
			return false, nil
		}
		if err := a.add(p); err != nil {
			return false, fmt.Errorf("apply entry %d: %w", p.Index, err)
		}
		payloads, memory = payloads+len(p.Payload), memory+size
	}
	return isLong, nil
}

// add adds an entry to the plan.
func (a *applier) add(p plannedEntry) (err error) {
	if p.own == nil {
		a.sent, err = appendEffects(a.sent, p.Payload)
	} else if p.own.index != p.Index || !bytes.Equal(p.own.payload, p.Payload) {
		err = errNotDropped
	}
	if err != nil {
		return err
	}
	for t := range TokensOf(p.Payload) {
		a.tokens = append(a.tokens, t)
	}
	p.to = len(a.sent)
	a.planned = append(a.planned, p)
	return nil
}

// run stores the planned entries. Unless the round is long, it returns a *Wait at an entry that needs a long round.
func (a *applier) run(isLong bool) error {
	n, token := len(a.tokens), func(i int) ring.Token { return a.tokens[i] }
	a.made = slices.Grow(a.made, len(a.sent))[:len(a.sent)]
	if a.group.PrefetchWrites(n, token); isLong {
		a.group.LockLong(n, token)
	} else {
		a.group.Lock(n, token, true)
	}
	defer a.group.Unlock()
	stopped := a.stageAll(isLong)
	if err := a.storeBatch(); err != nil || stopped == errInBatch {
		return err
	}
	return stopped
}

// stageAll stages the planned entries, or at least one of them unless it returns an error.
func (a *applier) stageAll(block bool) error {
	hasChain := a.joinParts()
	for i := range a.planned {
		err := a.stage(&a.planned[i], block)
		if err != nil && hasChain && i > 0 { // earlier entries may have left their parts to this one
			a.unstage()
			a.planned = a.planned[:i]
			return a.stageAll(block)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// stage adds all effects of an entry to the batch, or none.
func (a *applier) stage(p *plannedEntry, block bool) error {
	earlier := a.batch
	if p.own != nil {
		for i := range p.own.effects {
			a.stageOwn(p, &p.own.effects[i], earlier)
		}
	}
	for i := p.from; i < p.to; i++ {
		if err := a.stageSent(p, &a.sent[i], &a.made[i], earlier, block); err != nil {
			a.batch = a.batch[:len(earlier)]
			return err
		}
	}
	a.staged = p.Index
	return nil
}

// stageOwn adds an effect of the overlay, whose pages are finished.
func (a *applier) stageOwn(p *plannedEntry, f *effect, earlier []*effect) {
	if invariant.Enabled {
		a.checkBase(f, earlier)
	}
	f.expiry = a.r.countedExpiry(f.key.DB, &f.before) // a flush may have come since the run
	a.addToBatch(p, f, a.leaves.near(f.key.Token, earlier))
}

func (a *applier) addToBatch(p *plannedEntry, f *effect, earlier []*effect) {
	if f.recordAt != 0 {
		f.Entry, f.Offset = p.Index, p.Offset+f.recordAt
	}
	a.batch, f.replaces = append(a.batch, f), indexOfLast(earlier, f.key)
	a.leaves.add(f.key.Token)
	a.r.prefetchAccount(f.key, &f.after)
}

// checkBase checks that an effect of the overlay replaces the record on which its run has built.
func (a *applier) checkBase(f *effect, earlier []*effect) {
	const text = "replica: the store has changed under a pending effect"
	if last := indexOfLast(earlier, f.key); last >= 0 {
		invariant.Check(earlier[last].after.Sum == f.before.Sum, text)
		return
	}
	s := a.r.borrow()
	defer a.r.giveBack(s)
	invariant.Check(f.isRepair || !a.r.loadHead(s, f.key) || s.before.Sum == f.before.Sum, text)
}

// indexOfLast returns the index of the last effect on a key, or -1.
func indexOfLast(effects []*effect, k Key) int {
	for i, f := range slices.Backward(effects) {
		if f.key.equals(k) {
			return i
		}
	}
	return -1
}

// storeBatch stores the staged entries, and takes them out of the overlay.
func (a *applier) storeBatch() error {
	r, batch := a.r, a.batch
	if a.staged == a.log.Applied() {
		return nil
	}
	if r.frozen.Load() && len(batch) > 0 {
		return ErrFrozen
	}
	err := a.store.ApplyEntries(a.log.o.Stream, a.staged, a.changesOfBatch())
	if a.group.takeBack(); err != nil {
		return fmt.Errorf("apply the entries up to %d: %w", a.staged, err)
	}
	for _, f := range batch {
		if slices.ContainsFunc(f.Beside, marksObsolete) {
			r.swept.Store(false) // a sweep may have passed since the run
		}
		r.MarkHoldsData()
		r.account(&f.transition, f.key, f.Value)
	}
	if a.log.applied.Store(a.staged); len(a.own) > 0 {
		a.log.release(a.log.cutUpTo(a.staged))
	}
	return nil
}

// reset forgets a round, and lets go of the memory that is not the applier's.
func (a *applier) reset() {
	a.unstage()
	a.planned, a.tokens, a.own, a.sent = emptied(a.planned), emptied(a.tokens), emptied(a.own), emptied(a.sent)
	a.made, a.changes, a.beside = emptied(a.made), emptied(a.changes), emptied(a.beside)
	if a.keys = a.keys[:0]; cap(a.keys) > maxKept {
		a.keys = nil
	}
}

// unstage empties the batch.
func (a *applier) unstage() {
	for _, s := range a.merges {
		a.r.giveBack(s)
	}
	a.merges, a.batch, a.staged, a.leaves = emptied(a.merges), emptied(a.batch), a.log.Applied(), leafFilter{}
}

// emptied returns a list of a round for the next round. It gives up the memory of a large entry.
func emptied[T any](list []T) []T {
	if cap(list) > 8*roundEffects {
		return nil
	}
	clear(list)
	return list[:0]
}
