package replica_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"kvstore/cluster/replica"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// lead makes the node's collection a version of a term.
func (n *node) lead(t vclock.Term) {
	n.do(func(s *replica.Scratch) ([]byte, error) {
		s.Object.Term = t
		return n.Encode(s, theKey, &s.Object)
	})
}

func (n *node) accept(part []byte) error {
	t := step{func(s *replica.Scratch) ([]byte, error) {
		n.must(s.Other.Decode(part))
		return n.MergeStrict(s, theKey, replica.MergeRule{}, part)
	}, make(chan error, 1)}
	n.Do(t)
	return <-t.done
}

func strictPair(t *testing.T, members int) (a, b *node) {
	a, b = openNode(t, vfs.NewMem(), 1), openNode(t, vfs.NewMem(), 2)
	a.edit(adds(0, members))
	a.lead(1)
	a.must(a.Push(theKey, b.peer, 0))
	wantEqual(a, b, members)
	return a, b
}

func TestStrictPartsNeedTheirPredecessors(t *testing.T) {
	a, b := strictPair(t, 500)
	first, second := a.edit(removes(7, 9)), a.edit(adds(500, 501))
	if err := b.accept(second); err != replica.ErrGap || len(b.members()) != 500 {
		t.Fatalf("a part after a gap: %v, %d members", err, len(b.members()))
	}
	b.must(errors.Join(b.accept(first), b.accept(second), b.accept(first)))
	wantEqual(a, b, 499)
}

func TestALaterTermUndoesEdits(t *testing.T) {
	a, b := strictPair(t, 4000)
	all := b.moved
	a.edit(removes(0, 3))
	a.edit(removes(2000, 2001))
	a.edit(adds(4000, 4003))
	b.lead(2)
	b.edit(removes(50, 51))
	a.must(a.Push(theKey, b.peer, 0))
	a.must(a.Pull(theKey, b.peer, replica.MergeRule{}))
	wantEqual(a, b, 3999)
	if a.swept(); b.moved-all > all/10 {
		t.Errorf("the differences took %d bytes, and the whole collection %d", b.moved-all, all)
	}
}

// The source is written, and the target swept, after each request. The differences fit into memory or not.
func TestStrictCollectionsChangeInOneStep(t *testing.T) {
	need.Long(t)
	for _, more := range []int{40, 4500} {
		a, b := strictPair(t, 200)
		a.edit(func(c *collection.Copy) {
			for i := range more {
				c.SetScore(append(member(i), make([]byte, 500)...), 1)
			}
		})
		before, requests := b.head(), 0
		b.must(a.Push(theKey, func(request []byte) ([]byte, error) {
			if requests++; !bytes.Equal(b.head(), before) {
				t.Fatal("the target has changed before the last request")
			}
			a.edit(adds(1000+requests, 1001+requests))
			b.must(b.Sweep(func() bool { return true }))
			return b.peer(request)
		}, 0))
		if b.swept(); len(b.members()) != 200+more {
			t.Errorf("%d members, want %d", len(b.members()), 200+more)
		}
		b.must(b.Pull(theKey, a.peer, replica.MergeRule{}))
		wantEqual(a, b, 200+more+requests)
	}
}

func TestABrokenStrictExchangeLeavesNothing(t *testing.T) {
	a, b := strictPair(t, 200)
	a.edit(func(c *collection.Copy) {
		for i := range 30 {
			c.SetScore(append(member(i), make([]byte, 100<<10)...), 1)
		}
	})
	before, records, broken := b.members(), b.swept(), errors.New("connection lost")
	err := b.Pull(theKey, func(request []byte) ([]byte, error) {
		stored := 0
		b.must(b.store.ScanAll(nil, nil, func(_, _ []byte) bool { stored++; return true }))
		if stored > records {
			return nil, broken
		}
		return a.peer(request)
	}, replica.MergeRule{})
	if err != broken || !slices.Equal(b.members(), before) || b.swept() != records {
		t.Errorf("%v; %d members and %d records, want %d and %d", err, len(b.members()), b.swept(), len(before), records)
	}
}
