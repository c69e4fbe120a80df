package replica

import (
	"cmp"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
)

// Ingester is a Store that can take sorted records as tables.
type Ingester interface {
	WorthIngesting(size int) bool
	NewIngest(lower, upper []byte) (*storage.Ingest, error)
}

// Arrival stores the sorted records of a new copy as tables, which writes their bytes only once. It takes the
// records that Repair would store unchanged, because their keys are absent.
//
// A record that it has taken may yet be left out: if its key is written meanwhile, a term begins, or the store
// refuses the table. So the copy must be compared with its source afterwards, and answer no reads until then.
//
// A nil Arrival takes nothing. An Arrival must not be used concurrently.
type Arrival struct {
	r     *Replica
	store Ingester // nil after a failure
	upper []byte

	table       *storage.Ingest // nil between tables
	first, last ring.Token      // of the table
	flushes     hlc.Timestamp   // Replica.flushes at its beginning
	strict      strictRange     // of the table
	scratch     Scratch
	buf         []byte
}

// strictRange describes strict records. It is zero if there are none.
type strictRange struct {
	lowest, highest vclock.Term
	earliest        hlc.Timestamp
}

func (s *strictRange) add(o *vclock.Object) {
	if o.Term != 0 {
		*s = strictRange{min(cmp.Or(s.lowest, o.Term), o.Term), max(s.highest, o.Term), vclock.Earlier(s.earliest, o.Time())}
	}
}

// NewArrival returns an Arrival of about size bytes, for tokens of one partition below end. It returns nil if
// that would not pay.
func (r *Replica) NewArrival(end ring.Token, size int) *Arrival {
	s, ok := r.store.(Ingester)
	if !ok || !s.WorthIngesting(size) {
		return nil
	}
	return &Arrival{r: r, store: s, upper: key.AppendToken(nil, uint64(end)), scratch: Scratch{Merging: new(Merging)}}
}

// flushes returns a number that each flush changes.
func (r *Replica) flushes() (n hlc.Timestamp) {
	for db := range uint8(Databases) {
		n += r.flushed.of(db)
	}
	return n
}

// Take returns the records that it leaves to Repair.
func (a *Arrival) Take(records []Record) (rest []Record) {
	if a == nil {
		return records
	}
	for _, rec := range records {
		if a.store == nil || !a.take(rec) {
			rest = append(rest, rec)
		}
	}
	return rest
}

func (a *Arrival) take(rec Record) (taken bool) {
	if a.table == nil {
		a.flushes, a.strict = a.r.flushes(), strictRange{}
	}
	k, err := KeyOf(rec.Key)
	if err != nil || !a.isPlain(k, rec.Value) {
		return false
	}
	if a.table == nil {
		a.first = k.Token
		a.table, err = a.store.NewIngest(rec.Key, a.upper)
	}
	if err == nil {
		a.strict.add(&a.scratch.Other)
		a.buf = Describer{}.AppendHead(a.buf[:0], rec.Key, rec.Value)
		taken, err = a.table.Add(rec.Key, rec.Value, a.buf)
	}
	if a.last = k.Token; err != nil { // Repair reports it, if it is one of the disk
		a.Close()
	}
	return taken
}

// isPlain reports whether Repair would store a record as it is, and no other, if its key is absent.
func (a *Arrival) isPlain(k Key, record []byte) bool {
	o := &a.scratch.Other
	if vclock.HasCollection(record) || !key.IsOfClients(k.DB) || o.Decode(record) != nil {
		return false
	}
	return len(o.Siblings) > 0 && !a.r.Forget(k, o) && !a.r.Gone(k, o)
}

// Store stores the records that were taken if they fill a table, or if they are the last. It waits for the disk.
func (a *Arrival) Store(isLast bool) {
	if a == nil || a.table == nil {
		return
	}
	if isLast || a.table.IsFull() {
		if isLearnt, err := a.learn(); err != nil || a.table.Commit(publisher{a, isLearnt}) != nil {
			a.store = nil
		}
		a.table.Close()
		a.table = nil
	}
}

// learn is Replica.Learn for the strict records of the table; see term.State.LearnAhead. They skip OnStrict, so a
// read of a key with a pending effect goes to the leader for a little longer.
func (a *Arrival) learn() (isValid func() bool, err error) {
	terms, s := a.r.terms, a.strict
	if terms == nil || s.highest == 0 {
		return func() bool { return true }, nil
	}
	state := terms.Of(a.first)
	isLearnt, err := state.LearnAhead(s.lowest, s.highest, s.earliest)
	return func() bool { return terms.Of(a.first) == state && terms.Of(a.last) == state && isLearnt() }, err
}

// Close drops the records that are not stored.
func (a *Arrival) Close() {
	if a == nil {
		return
	}
	if a.table != nil {
		a.table.Close()
	}
	a.store, a.table = nil, nil
}

// publisher implements storage.Publisher.
type publisher struct {
	*Arrival
	isLearnt func() bool
}

// A table gets lockTries attempts to lock its slots, one each lockAgain.
const lockTries, lockAgain = 200, time.Millisecond

// Exclusively implements storage.Publisher.
func (p publisher) Exclusively(fn func()) bool {
	r := p.r
	g := r.NewGroup()
	for try := 1; !g.tryLockSlots(p.first.Slot(), p.last.Slot()); try++ {
		if try == lockTries {
			return false
		}
		time.Sleep(lockAgain)
	}
	defer g.Unlock()
	isBarred := r.frozen.Load() || r.stripes.hasPendingIn(p.first.Slot(), p.last.Slot())
	if isBarred || r.flushes() != p.flushes || !p.isLearnt() {
		return false
	}
	if r.onBypass != nil {
		defer r.onBypass(p.first)()
	}
	r.wrote.Store(true)
	fn()
	r.changeAll()
	return true
}

// tryLockSlots takes the locks of all keys of some slots without waiting, or none.
func (g *Group) tryLockSlots(first, last ring.Slot) bool {
	for s := int(first); s <= int(last) && s < int(first)+stripes; s++ {
		l := &g.r.stripes[s%stripes].mu
		if !l.TryLock() {
			g.Unlock()
			return false
		}
		word, bit := g.locked.place(ring.Token(s) << slotShift)
		if *word |= bit; len(l.loans) > 0 {
			g.Unlock()
			return false
		}
	}
	return true
}

// Added implements storage.Publisher. It is Replica.account for a new key.
func (p publisher) Added(stored, head []byte) (hash uint64, changes []byte) {
	var h Head
	h.decode(stored, head)
	r, slot := p.r, h.Key.Token.Slot()
	r.space.replace(slot, &Head{}, &h)
	r.counts.change(h.Key.DB, slot, notKey, h.expiry())
	r.noteEnd(h.Key.Token, &h)
	r.observe(&p.scratch.transition, h.Key, h.expiry())
	p.buf = r.appendTally(p.buf[:0], stored, &Head{}, &h)
	return h.Sum, p.buf
}
