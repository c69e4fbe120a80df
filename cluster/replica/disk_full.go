package replica

import (
	"kvstore/cluster/vclock"
)

// Refuser is a Store that knows in advance that it refuses writes.
type Refuser interface {
	// WriteError returns why writes are refused, or with frees, why those that free space are.
	WriteError(frees bool) error
}

// WriteError returns why the store refuses a write at present, nil if it takes it. frees is called only
// if the answer depends on it; see Frees.
func (r *Replica) WriteError(frees func() bool) error {
	if s, ok := r.store.(Refuser); ok && s.WriteError(false) != nil {
		return s.WriteError(frees())
	}
	return nil
}

// RefusesGrowth reports whether the store refuses writes that free no space.
func (r *Replica) RefusesGrowth() bool { return r.WriteError(func() bool { return false }) != nil }

// Frees reports whether an object deletes its key, or elements of the record that it replaces. A full
// disk takes such objects while its reserve lasts. It also takes the head of a large collection that a new leader
// stores again, because that comes before any removal of elements by a transaction.
func Frees(record []byte, o *vclock.Object) bool {
	shown, _ := o.Shown()
	if shown == vclock.TypeNone || o.Carried != 0 && o.Paged() {
		return true
	}
	var before vclock.Object
	return shown.IsCollection() && before.Decode(record) == nil && o.Collection.Summary.Len() < before.Collection.Summary.Len()
}
