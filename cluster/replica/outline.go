package replica

// Peeker is a Store that has the beginnings of some long records in memory; see storage.DB.Peek.
type Peeker interface {
	Peek(dst, key []byte) (first []byte, length int)
}

// TryOutline follows a TryRead that was not ready. It reports whether the key holds one long string, and s now
// has its outline: see vclock.Object.DecodeOutline. That object must be neither stored nor sent.
func (r *Replica) TryOutline(s *Scratch, k Key) bool {
	store, ok := r.store.(Peeker)
	if !ok {
		return false
	}
	var length int
	if s.stored, length = store.Peek(s.stored[:0], s.key); length == 0 || !s.Object.DecodeOutline(s.stored, length) {
		return false
	}
	return s.Object.NewestDot().Time > r.flushed.of(k.DB) && !r.deadHere(k.Token, &s.Object)
}
