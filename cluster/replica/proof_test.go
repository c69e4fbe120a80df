package replica_test

import (
	"bytes"
	"sync/atomic"
	"testing"

	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/invariant"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// proved is an object with its proof. As a task it stores the object if the proof holds, and else nothing.
type proved struct {
	step
	proof, object []byte
}

func (p proved) Proof() (proof, object []byte) { return p.proof, p.object }

// prove runs a write, and returns what its replicas get.
func (n *node) prove(apply func(*replica.Scratch) ([]byte, error)) (p proved) {
	var list []byte
	n.do(func(s *replica.Scratch) ([]byte, error) {
		s.ProofTo = &list
		write, err := apply(s)
		p.object = bytes.Clone(write)
		return write, err
	})
	p.proof, _ = replica.CutProof(list)
	return p
}

func (n *node) put(next vclock.Sibling) proved {
	return n.prove(func(s *replica.Scratch) ([]byte, error) {
		dot, _ := n.NextDot(s.Object.Time())
		_, err := s.Object.Update(dot, nil, next)
		return s.Object.Append(nil), err
	})
}

func (n *node) set(value string) proved {
	return n.put(vclock.Sibling{Kind: vclock.String, Value: []byte(value)})
}

// forgetful writes removals without tombstones.
type forgetful struct{ *node }

func (forgetful) Alone() bool { return true }

func (n *node) editProved(command func(c *collection.Copy)) proved {
	return n.prove(func(s *replica.Scratch) ([]byte, error) {
		c := n.Collection(s, theKey, &s.Object, forgetful{n})
		if err := collection.Try(func() { c.Select(vclock.TypeSortedSet, true); command(c); c.Seal() }); err != nil {
			return nil, err
		}
		return n.Encode(s, theKey, &s.Object)
	})
}

func (n *node) takes(p proved) (isProved bool) {
	p.step = step{done: make(chan error, 1), apply: func(s *replica.Scratch) ([]byte, error) {
		if isProved = s.IsProved(); !isProved {
			return nil, nil
		}
		return p.object, nil
	}}
	n.Do(p)
	n.must(<-p.done)
	return isProved
}

func (n *node) mustTake(p proved) {
	if n.Helper(); !n.takes(p) {
		n.Fatal("a proof fails at an equal replica")
	}
}

// reopen gives the node another replica of its engine.
func (n *node) reopen(store replica.Store, o replica.Options) {
	n.Close()
	n.Replica = replica.New(store, o)
}

func (n *node) hasPages() bool {
	record, err := n.Load(theKey)
	n.must(err)
	return vclock.IsPaged(record)
}

// spoilLeaf makes the sum of the key's leaf inexact, and changes no record.
func (n *node) spoilLeaf() {
	n.must(n.store.DB.DropRange(key.AppendToken(nil, uint64(theKey.Token)+1), key.AppendToken(nil, uint64(theKey.Token)+2)))
}

func openPair(t *testing.T) (writer, other *node) {
	return openNode(t, vfs.NewMem(), 1), openNode(t, vfs.NewMem(), 2)
}

// watchedStore counts lookups.
type watchedStore struct {
	engine.Store
	lookups *atomic.Int64
}

func (s watchedStore) TryGet(dst, key []byte) (value []byte, found, ready bool, err error) {
	s.lookups.Add(1)
	return s.Store.TryGet(dst, key)
}

func (s watchedStore) GetHead(dst, key []byte, wait bool) (head []byte, known, ready bool) {
	s.lookups.Add(1)
	return s.Store.GetHead(dst, key, wait)
}

func TestProofsKeepAllCountsWithoutALookup(t *testing.T) {
	a, b := openPair(t)
	var lookups atomic.Int64
	b.reopen(watchedStore{b.store, &lookups}, replica.Options{})
	slot, later := theKey.Token.Slot(), a.dot.Time.Millis()+3_600_000
	counts := func(n *node) [3]any {
		row, _ := n.store.Tally(slot)
		return [3]any{row, n.store.DB.Sum(0, 1<<18), string(n.store.Calendar().Append(nil))}
	}
	writes := []func() proved{
		func() proved { return a.set("new") },
		func() proved {
			return a.put(vclock.Sibling{Kind: vclock.String, Value: []byte("brief"), Deadline: later})
		},
		func() proved { return a.put(vclock.Sibling{Kind: vclock.Tombstone}) },
		func() proved { return a.editProved(adds(0, 3)) },
		func() proved { return a.editProved(removes(0, 1)) },
		func() proved { return a.set("a string again") },
	}
	for i, write := range writes {
		if b.mustTake(write()); counts(a) != counts(b) {
			t.Fatalf("after write %d the writer counts %v, and the replica %v", i, counts(a), counts(b))
		}
	}
	if hasLooked := lookups.Load() > 0; hasLooked != invariant.Enabled || b.Proved() != uint64(len(writes)) {
		t.Errorf("%d proofs have taken %d lookups", b.Proved(), lookups.Load())
	}
}

// Each case begins with two empty replicas, and returns a write of the first that the second has to merge.
func TestProofFails(t *testing.T) {
	for name, write := range map[string]func(a, b *node) proved{
		"after a missed write": func(a, _ *node) proved {
			a.set("missed")
			return a.set("next")
		},
		"beside a sibling": func(a, b *node) proved {
			b.set("sibling")
			return a.set("v")
		},
		"for another object": func(a, _ *node) proved {
			return proved{proof: a.set("one").proof, object: a.set("another").object}
		},
		"if it is cut short": func(a, b *node) proved {
			b.mustTake(a.set("base"))
			p := a.set("v")
			p.proof = p.proof[:len(p.proof)-1]
			return p
		},
		"in an inexact leaf of the replica": func(a, b *node) proved {
			b.spoilLeaf()
			return a.set("v")
		},
		"in an inexact leaf of the writer": func(a, _ *node) proved {
			a.spoilLeaf()
			return a.set("v")
		},
		"after the key was deleted and collected": func(a, b *node) proved {
			late, slot := a.set("v"), theKey.Token.Slot()
			b.mustTake(late)
			b.mustTake(a.put(vclock.Sibling{Kind: vclock.Tombstone}))
			b.SetDeathHorizon(slot, slot, a.dot.Time+hlc.FromMillis(1000))
			if removed, err := b.Collect(slot, slot, func(int) bool { return true }); removed != 1 {
				b.Fatal("the tombstone stays:", err)
			}
			return late
		},
		"if the replica has flushed the base": func(a, b *node) proved {
			b.mustTake(a.set("base"))
			b.Flush(0, a.dot.Time)
			return a.set("v")
		},
		"if only the writer has flushed the base": func(a, b *node) proved {
			b.mustTake(a.editProved(adds(0, 1)))
			a.Flush(0, a.dot.Time)
			return a.editProved(adds(1, 2))
		},
		"if the replica has flushed an element": func(a, b *node) proved {
			b.mustTake(a.editProved(adds(0, 1)))
			horizon := a.dot.Time
			b.mustTake(a.editProved(adds(1, 2)))
			b.Flush(0, horizon)
			return a.editProved(adds(2, 3))
		},
		"if the write needs pages": func(a, _ *node) proved { return a.editProved(adds(0, 100)) },
		"if only the replica has pages": func(a, b *node) proved {
			shrinkApart(b, a)
			return a.set("v")
		},
		"if the replica has pages of an earlier process": func(a, b *node) proved {
			shrinkApart(b, a)
			b.reopen(b.store, replica.Options{StoredUpTo: b.dot.Time})
			return a.set("v")
		},
		"if only the writer has pages": func(a, b *node) proved {
			shrinkApart(a, b)
			return a.set("v")
		},
	} {
		t.Run(name, func(t *testing.T) {
			if a, b := openPair(t); b.takes(write(a, b)) {
				t.Error("the proof holds")
			}
		})
	}
}

// shrinkApart gives two replicas the same collection: one in pages, and the other in one record.
func shrinkApart(paged, whole *node) {
	paged.editProved(adds(0, 60))
	for i := 1; i < 60; i += 4 {
		paged.editProved(removes(i, i+3))
	}
	whole.must(whole.Pull(theKey, paged.peer, replica.MergeRule{}))
	isEqual := paged.store.DB.Sum(0, 1<<18) == whole.store.DB.Sum(0, 1<<18)
	if !isEqual || !paged.hasPages() || whole.hasPages() {
		paged.Fatalf("equal: %v; pages: %v and %v", isEqual, paged.hasPages(), whole.hasPages())
	}
}
