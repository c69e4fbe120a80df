package replica

import (
	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

// Salvager is a Store that can return the readable part of a damaged record. For other stores such
// a record is lost entirely.
type Salvager interface {
	GetRemaining(dst, key []byte) (value []byte, found bool, err error)
}

// OnLost sets a function that is called before a task repairs a record that cannot be read, since
// its contents are unknown. The key's lock is held during the call. OnLost must be called before
// the first task.
func (r *Replica) OnLost(fn func(ring.Token)) { r.onLost = fn }

// OnRepaired is like OnLost, but fn is called after the replacement is stored. The counts of the key's slot may be
// wrong from then on, until StartRecount.
func (r *Replica) OnRepaired(fn func(Key)) { r.onRepaired = fn }

// loadSalvaged loads the salvaged part of a record that cannot be read, for a task that repairs it.
// Found stays false, because the record is incomplete.
func (r *Replica) loadSalvaged(s *Scratch, k Key) {
	if r.onLost != nil {
		r.onLost(k.Token)
	}
	s.Object.Reset()
	s.stored, s.raw, s.Found, s.expiry, s.isRepair = s.stored[:0], nil, false, notKey, true
	left, ok := r.store.(Salvager)
	if !ok {
		return
	}
	s.key = key.AppendUser(s.key[:0], uint64(k.Token), k.DB, k.Name)
	value, found, err := left.GetRemaining(s.stored[:0], s.key)
	if err != nil || !found {
		return
	}
	if s.Object.Decode(value) != nil {
		s.Object.Reset()
		return
	}
	s.raw = value
	s.Object = *s.Object.Clone() // Stored stays empty, because the record is incomplete
	if h := r.flushed.of(k.DB); h != 0 {
		r.forget(s, k.Token, h)
	}
}
