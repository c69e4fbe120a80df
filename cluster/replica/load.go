package replica

import (
	"fmt"

	"kvstore/storage/invariant"
	"kvstore/storage/key"
)

// load reads and decodes a key's object.
func (r *Replica) load(s *Scratch, k Key, block bool) (ready bool, err error) {
	r.countLoad()
	s.begin(k)
	return r.read(s, k, block)
}

// loadNewest is loadFor that looks into the overlay first, unless l is nil.
func (r *Replica) loadNewest(s *Scratch, k Key, l *Log, block, whole bool) (ready bool, err error) {
	if l == nil || r.stripeOf(k.Token).pending.Load() == 0 || !l.keeps(RuleNewest) {
		return r.loadFor(s, k, block, whole)
	}
	s.begin(k)
	s.stored, s.pending, ready, err = r.stripeOf(k.Token).getPending(s.stored[:0], k.Token, s.key, block)
	switch {
	case s.pending == 0:
		return r.loadFor(s, k, block, whole)
	case !ready || err != nil:
		return ready, err
	}
	return r.read(s, k, block)
}

func (r *Replica) countLoad() {
	if invariant.Enabled {
		r.loads.Add(1)
	}
}

// Loads returns how often a key was looked up. Only the build with invariants counts that.
func (r *Replica) Loads() int64 { return r.loads.Load() }

// begin prepares the scratch for a key.
func (s *Scratch) begin(k Key) {
	s.key = key.AppendUser(s.key[:0], uint64(k.Token), k.DB, k.Name)
	s.Object.Reset()
	if s.Remove || len(s.Beside) > 0 { // from the previous task
		clear(s.Beside)
		s.Beside, s.Remove = s.Beside[:0], false
	}
	s.raw, s.expiry, s.Reported, s.InOrder, s.collectionUse = nil, notKey, false, false, collectionUse{}
	s.pending = 0
	s.Frees, s.Borrows = false, k.DB == Journals // a transaction may be what frees a full disk
	s.Found, s.isOutline, s.isProved, s.isRepair, s.ProofTo = false, false, false, false, nil
}

// read is load after begin.
func (r *Replica) read(s *Scratch, k Key, block bool) (ready bool, err error) {
	var value []byte
	switch ready = true; {
	case s.pending != 0:
		value, s.Found = s.stored, true // from the overlay
	case s.snapshot != nil:
		value, s.Found, err = s.snapshot.Get(s.stored[:0], s.key)
	case block:
		value, s.Found, err = r.store.Get(s.stored[:0], s.key)
	default:
		value, s.Found, ready, err = r.store.TryGet(s.stored[:0], s.key)
	}
	if err != nil || !ready {
		return err != nil, err
	}
	if s.stored = value; !s.Found {
		s.stored = s.stored[:0]
		return true, nil
	}
	s.raw = s.stored
	if err := s.Object.Decode(s.stored); err != nil {
		return true, fmt.Errorf("object of key %q in database %d: %w", k.Name, k.DB, err)
	}
	r.applyHorizons(s, k)
	return true, nil
}

// applyHorizons takes out of a loaded object what is flushed or dead.
func (r *Replica) applyHorizons(s *Scratch, k Key) {
	if h := r.horizonOf(s, k.DB); h != 0 {
		r.forget(s, k.Token, h)
	}
	s.expiry = expiryOfObject(&s.Object)
	if r.deadHere(k, &s.Object) {
		r.vanished.note(k.Token, &s.Object)
		s.Ignore()
	}
}
