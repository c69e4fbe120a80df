package replica

import (
	"bytes"
	"fmt"

	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// spaceObsolete is the space of the system keys that name trees without a head. The name is the key
// of the tree's page 0. Such a record is stored in one batch with the change of the head, so that
// deleting a collection takes constant time and no crash leaves pages behind.
const spaceObsolete = 0x4b

// obsolete returns the record that makes Sweep delete a tree.
func (r *Replica) obsolete(t ring.Token, tree uint64) Record {
	r.swept.Store(false)
	return Record{key.AppendPage([]byte{spaceObsolete}, uint64(t), tree, 0), []byte{}}
}

func marksObsolete(r Record) bool { return r.Key[0] == spaceObsolete }

// retireTree makes the tree of the loaded record obsolete, unless its successor write goes on with
// it. A nil write is a removal.
func (r *Replica) retireTree(s *Scratch, k Key, write []byte) {
	if !vclock.HasCollection(s.raw) {
		return
	}
	if tree := collection.TreeOf(s.raw); tree != 0 && tree != s.kept && tree != collection.TreeOf(write) {
		s.Beside = append(s.Beside, r.obsolete(k.Token, tree))
	}
}

// deleteRecord deletes a loaded record, and makes its tree obsolete. The caller holds the key's lock.
func (r *Replica) deleteRecord(t ring.Token, s *Scratch) (err error) {
	c := Change{Key: s.key, Remove: true}
	c.Delta, c.Tally = r.replace(s, nil)
	if tree := collection.TreeOf(s.raw); tree != 0 {
		c.Beside = []Record{r.obsolete(t, tree)}
	}
	if err = r.store.Apply(&c); err == nil {
		r.change(t)
		r.space.replace(t.Slot(), &s.before, &s.after)
	}
	return err
}

// Sweep deletes the pages of obsolete trees. It calls pace after each full batch, and stops if that
// returns false. It costs nothing if no tree has become obsolete since the last call.
func (r *Replica) Sweep(pace func() bool) error {
	if r.swept.Swap(true) {
		return nil
	}
	done, err := r.SweepAll(pace)
	if !done {
		r.swept.Store(false)
	}
	return err
}

// SweepAll is Sweep that does not rely on another call, which may still run. done says that no tree is left that was
// obsolete before.
func (r *Replica) SweepAll(pace func() bool) (done bool, err error) {
	r.Exclusively(func() {}) // tasks announce an obsolete tree before they store its record
	return r.deleteAll([]byte{spaceObsolete}, []byte{spaceObsolete + 1}, pace, func(k []byte) (bool, error) {
		if !key.IsPage(k[1:]) {
			return true, nil
		}
		token, tree := key.ParsePage(k[1:])
		if obsolete, err := r.isObsolete(k, tree); !obsolete {
			return false, err
		}
		return r.deleteAll(k[1:], key.AppendPage(nil, token, tree, key.PageEnd), pace, func([]byte) (bool, error) { return true, nil })
	})
}

// deleteAll deletes the records of a range, each after first has returned true for it.
func (r *Replica) deleteAll(lower, upper []byte, pace func() bool, first func(k []byte) (bool, error)) (done bool, err error) {
	for {
		var batch [][]byte
		if err := r.store.(PageStore).ScanAll(lower, upper, func(k, _ []byte) bool {
			batch = append(batch, bytes.Clone(k))
			return len(batch) < purgeBatch
		}); err != nil {
			return false, fmt.Errorf("scan for obsolete pages: %w", err)
		}
		for _, lower = range batch {
			if ok, err := first(lower); !ok {
				return false, err
			}
			if err := r.store.Delete(lower, 0); err != nil {
				return false, fmt.Errorf("delete obsolete pages: %w", err)
			}
		}
		if r.endTurn(); len(batch) < purgeBatch {
			return true, nil
		}
		if !pace() {
			return false, nil
		}
	}
}

// collectElements deletes the tombstones of a collection's elements that the horizon has passed, a
// batch at a time. It calls pace between batches, and stops if that returns false.
func (r *Replica) collectElements(at []byte, pace func(bytes int) bool) error {
	k, err := KeyOf(at)
	for from := []byte(nil); err == nil; {
		var next []byte
		err = r.await(k, false, func(s *Scratch) ([]byte, error) {
			if !s.Object.Collection.Used {
				return nil, nil
			}
			s.Frees = true
			return r.edit(s, k, &s.Object, func(c *collection.Copy) { next = c.Collect(from) })
		})
		if from = next; next == nil || !pace(collection.PartSize) {
			break
		}
	}
	return err
}
