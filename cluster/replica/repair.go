package replica

import (
	"bytes"
	"slices"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// repairTask merges a record of another replica.
type repairTask struct {
	*repairBatch
	key    Key
	object []byte
	left   []collection.Range // in which local elements still have to yield
}

// repairBatch is the shared state of the tasks of one Mend.
type repairBatch struct {
	r           *Replica
	replaceUpTo hlc.Timestamp
	wg          sync.WaitGroup // counts unfinished tasks

	mu    sync.Mutex
	first error // guarded by mu
}

// Repair merges records of another replica into this one, and returns when all are stored. This
// replica's values from at or before replaceUpTo are replaced by the other's record, not merged
// with it: package merkle uses this for a copy that it does not trust. A record that cannot be
// read is replaced. The elements of a paged record have to follow with Pull.
func (r *Replica) Repair(records []Record, replaceUpTo hlc.Timestamp) error {
	if r.Crowded() {
		return ErrBusy
	}
	m := &repairBatch{r: r, replaceUpTo: replaceUpTo}
	tasks := make([]repairTask, len(records))
	for i, rec := range records {
		token, db, name, err := key.ParseUser(rec.Key)
		if err != nil {
			return err
		}
		tasks[i] = repairTask{m, Key{ring.Token(token), db, name}, rec.Value, nil}
	}
	m.wg.Add(len(tasks))
	for i := range tasks {
		r.Do(&tasks[i])
	}
	m.wg.Wait()
	r.endTurn()
	for _, t := range tasks {
		if len(t.left) > 0 && m.first == nil {
			m.first = r.storePart(t.key, t.object, MergeRule{Whole: true, ReplaceUpTo: replaceUpTo}, t.left)
		}
	}
	return m.first
}

// Key implements Task.
func (t *repairTask) Key() Key { return t.key }

// Keep implements Task. It copies nothing, because Repair waits and its records stay valid.
func (t *repairTask) Keep() {}

// Repairs implements Repairer.
func (t *repairTask) Repairs(err error) bool { return t.r.corrupt(err) }

// Done implements Task.
func (t *repairTask) Done(err error) {
	if err != nil {
		t.mu.Lock()
		if t.first == nil {
			t.first = err
		}
		t.mu.Unlock()
	}
	t.wg.Done()
}

// Apply implements Task.
func (t *repairTask) Apply(s *Scratch) (write []byte, err error) {
	if err := s.Other.Decode(t.object); err != nil {
		return nil, err
	}
	t.r.Forget(t.key, &s.Other)
	if s.Object.Collection.Used || s.Other.Collection.Used || s.Object.Term|s.Other.Term != 0 {
		write, t.left, err = t.r.mergePart(s, t.key, MergeRule{Whole: true, ReplaceUpTo: t.replaceUpTo}, nil)
		if err == ErrGap {
			return nil, nil // the head comes again with the elements
		}
		return write, err
	}
	o, newest := &s.Other, hlc.Timestamp(0) // 0 if nothing is stored
	if held := s.Object.Newest(); held != nil {
		newest = held.Time
	}
	changed := newest > t.replaceUpTo && s.Object.Yield(o, t.replaceUpTo)
	switch {
	case o.Empty() && !changed:
		return nil, nil
	case newest == 0:
		if t.r.Gone(t.key, o) {
			return nil, nil
		}
	case newest <= t.replaceUpTo:
	case s.Object.Covers(o):
		if !changed {
			return nil, nil
		}
		o = &s.Object
	case !o.Covers(&s.Object):
		vclock.Merge(&s.Merged, &s.Object, o)
		o = &s.Merged
	}
	s.Buf = o.Append(s.Buf[:0])
	if bytes.Equal(s.raw, s.Buf) {
		return nil, nil
	}
	return s.Buf, nil
}

// DropOld deletes the values of a record from at or before a horizon. If the record is damaged, it
// does so with the salvaged part. It reports whether there were any.
func (r *Replica) DropOld(k []byte, upTo hlc.Timestamp) (yielded bool, err error) {
	some := false
	all, err := r.removeIf(k, true, func(o *vclock.Object) bool {
		some = o.Collection.Used || slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return s.Time <= upTo })
		return some && max(o.Newest().Time, o.Carried) <= upTo
	})
	if all || err != nil || !some {
		return all, err
	}
	return true, r.Repair([]Record{{Key: k, Value: new(vclock.Object).Append(nil)}}, upTo)
}

// Seen returns a record as this replica returns it to readers: without flushed siblings. Ok is
// false when nothing is left. The result is either value itself or new memory.
func (r *Replica) Seen(k, value []byte) (seen []byte, ok bool) {
	_, db, _, err := key.ParseUser(k)
	horizon := r.flushed.of(db)
	if err != nil || horizon == 0 {
		return value, err == nil
	}
	var o vclock.Object
	if o.Decode(value) != nil {
		return value, true
	}
	if !r.trim(db, &o) {
		return value, true
	}
	if o.Empty() {
		return nil, false
	}
	return o.Append(nil), true
}

// CleanUp replaces a stored record with the result of Seen, or removes it. It leaves out a key in the overlay.
func (r *Replica) CleanUp(k []byte) error {
	token, _, _, err := key.ParseUser(k)
	if err != nil {
		return nil
	}
	st := r.stripeOf(ring.Token(token))
	st.mu.Lock()
	defer st.mu.Unlock()
	value, found, err := r.store.Get(nil, k)
	if err != nil || !found {
		return err
	}
	seen, ok := r.Seen(k, value)
	switch {
	case ok && bytes.Equal(seen, value), st.putsOff(ring.Token(token), k):
		return nil
	case !ok:
		return r.deleteRecord(ring.Token(token), &Scratch{key: k, raw: value})
	}
	s := Scratch{key: k, raw: value}
	delta, changes := r.replace(&s, seen)
	if err = r.set(k, seen, delta, changes); err == nil {
		r.change(ring.Token(token))
		r.space.replace(ring.Token(token).Slot(), &s.before, &s.after)
	}
	return err
}
