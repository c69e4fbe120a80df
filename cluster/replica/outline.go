package replica

import (
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// Peeker is a Store that has the beginnings of some long records in memory; see storage.DB.PeekAt.
type Peeker interface {
	PeekAt(dst, key []byte, beforeEnd, n int) (both []byte, length int)
}

// TryOutline follows a TryRead that was not ready. It reports whether the key holds one long string or document, and
// s now has its outline: see vclock.Object.DecodeOutline. That object must be neither stored nor sent.
func (r *Replica) TryOutline(s *Scratch, k Key) bool {
	store, ok := r.store.(Peeker)
	if !ok || s.pending != 0 { // the store's record is not the newest
		return false
	}
	var length int
	if s.stored, length = store.PeekAt(s.stored[:0], s.key, 0, 0); length == 0 || !s.Object.DecodeOutline(s.stored, length) {
		return false
	}
	return s.Object.Oldest() > r.flushed.of(k.DB) && !r.deadHere(k, &s.Object)
}

// ReadOmitted returns n bytes of the string of an outline, which begin so far before its end. It returns a *Wait
// if memory lacks them, or if the key has changed.
func (r *Replica) ReadOmitted(k Key, outline *vclock.Object, beforeEnd, n int) ([]byte, error) {
	both, length := r.store.(Peeker).PeekAt(nil, key.AppendUser(nil, uint64(k.Token), k.DB, k.Name), beforeEnd, n)
	var now vclock.Object
	if length == 0 || !now.DecodeOutline(both[:len(both)-n], length) || now.NewestDot() != outline.NewestDot() {
		return nil, new(Wait)
	}
	return both[len(both)-n:], nil
}

// HasOutline reports whether TryOutline would succeed for a key. It does not wait.
func (r *Replica) HasOutline(k Key) bool {
	s := r.borrow()
	defer r.giveBack(s)
	s.begin(k)
	return r.TryOutline(s, k)
}
