package replica

import "kvstore/storage/pieces"

// Change is a set of records that a task stores atomically.
type Change struct {
	Key, Value []byte // a nil Value keeps the present record
	Remove     bool   // remove the record
	Delta      uint64 // change of the sum of the key's leaf
	Tally      []byte // changes of the counters; see Tallier
	Frees      bool   // it frees space, although its records do not show that; see Frees
	// Borrows lets the change use a part of the reserve of a full disk. A large collection can only be
	// deleted or shortened after its replicas have become equal.
	Borrows bool
	Beside  []Record
	Next    *Change // a further change of the same batch, or nil
	// Entry, unless 0, is the index of an entry that has Value from Offset on; see EntryStore.
	Entry  uint64
	Offset int
}

// prepareWrite comes before the successor of a loaded record is stored. It completes s.Beside, describes the write for
// account, and returns Change.Delta and Change.Tally. A nil write is a removal.
func (r *Replica) prepareWrite(s *Scratch, k Key, write []byte) (delta uint64, tally []byte) {
	r.retireTree(s, k, write)
	if delta, tally = r.replace(s, write); s.isRepair {
		tally = r.spoilTally(tally, k.Token.Slot(), s.after.Sum)
	}
	return delta, tally
}

// changeOf is prepareWrite that returns the whole change. write is not nil.
func (r *Replica) changeOf(s *Scratch, k Key, write []byte) Change {
	delta, tally := r.prepareWrite(s, k, write)
	return Change{Key: s.key, Value: write, Delta: delta, Tally: tally, Borrows: s.Borrows, Beside: s.Beside}
}

// Record is a record of the engine. In Change.Beside it is a record of a system key, which is
// stored with the object, or removed if Value is nil.
type Record struct{ Key, Value []byte }

// Load returns a copy of a key's object without flushed siblings, or nothing if none is stored. It
// reads the disk if necessary. A task that is between reading and storing the key ends first. So a
// caller that has heard of a task loads its result.
func (r *Replica) Load(k Key) (object []byte, err error) { return r.AppendObject(nil, k) }

// AppendObject is like Load, but appends to dst.
func (r *Replica) AppendObject(dst []byte, k Key) ([]byte, error) {
	s := r.borrow()
	defer r.giveBack(s)
	st := r.stripeOf(k.Token)
	st.mu.lockKey(k.Token)
	ready, err := r.load(s, k, false)
	st.mu.Unlock()
	if !ready {
		_, err = r.load(s, k, true)
	}
	if err != nil {
		return dst, err
	}
	return s.appendRecord(dst), nil
}

// TryBeside stores the records that fn appends to beside. They belong to a key whose own record
// need not be loaded. Fn is called under the key's lock, and must not block. If it appends nothing,
// nothing is stored. Ran is false if fn was not called, because the replica takes no writes at
// present; the caller can use a Task, which waits.
func (r *Replica) TryBeside(k Key, fn func(beside []Record) []Record) (ran bool, err error) {
	st := r.stripeOf(k.Token)
	st.mu.lockKey(k.Token)
	defer st.mu.Unlock()
	if r.frozen.Load() || r.mustWait() {
		return false, nil
	}
	s := r.borrow()
	defer r.giveBack(s)
	clear(s.Beside)
	s.Beside = fn(s.Beside[:0])
	if len(s.Beside) == 0 {
		return true, nil
	}
	return true, r.store.Apply(&Change{Beside: s.Beside})
}

// Record returns a copy of the object as it was read.
func (s *Scratch) Record() []byte { return s.appendRecord(nil) }

func (s *Scratch) appendRecord(dst []byte) []byte {
	switch {
	case s.Object.Empty():
		return dst
	case len(s.stored) > 0:
		return pieces.Append(dst, s.stored)
	}
	return s.Object.Append(dst)
}
