package merkle

import (
	"bytes"
	"errors"
	"maps"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// markStore is a Store that has only marks.
type markStore struct {
	Store
	marks map[ring.Partition][]byte
}

func (s markStore) Marks(p ring.Partition) ([]byte, error) { return s.marks[p], nil }

func (s markStore) SaveMarks(marks map[ring.Partition][]byte) error {
	maps.Copy(s.marks, marks)
	return nil
}

func (markStore) Commit(bool) error                               { return nil }
func (markStore) Sum(_, _ uint32) uint64                          { return 1 }
func (markStore) SetDeathHorizon(_, _ ring.Slot, _ hlc.Timestamp) {}

// filledCopies is Requests that know only which copies answer reads.
type filledCopies struct {
	Requests
	lacking map[ring.Partition]bool
}

func (f filledCopies) SetFilled(p ring.Partition, filled bool) { f.lacking[p] = !filled }

// doubledRings returns a ring of two partitions at node 1, and that ring after two doublings.
func doubledRings(t *testing.T) (before, after *ring.Ring) {
	before, _, err := ring.Build(nil, []ring.Member{{ID: 1, Name: "a", Weight: 1, State: ring.Active}}, ring.Options{ClusterID: 1, Partitions: 2})
	for after = before; err == nil && after.Q < 8; {
		if after, err = ring.Prepare(after); err == nil {
			after, err = ring.Double(after, after)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return before, after
}

func TestHalvesInheritHorizonsAndFills(t *testing.T) {
	before, after := doubledRings(t)
	wholes := []partition{{agreed: 9, collected: 7, ended: 1}, {filling: true, ended: 1}}
	for name, first := range map[string]*ring.Ring{"while the node runs": before, "after a kill before Double": after} {
		store := markStore{marks: map[ring.Partition][]byte{0: wholes[0].marks(), 1: wholes[1].marks()}}
		copies := filledCopies{lacking: map[ring.Partition]bool{}}
		k := New(Options{Self: 1, Ring: func() *ring.Ring { return first }, Store: store, Requests: copies})
		if err := errors.Join(k.Load(false), k.Double(after)); err != nil {
			t.Fatal(err)
		}
		for p := range ring.Partition(after.Q) {
			want, got := wholes[p%2], k.partitionState(p)
			if !bytes.Equal(got.marks(), want.marks()) || !bytes.Equal(store.marks[p], want.marks()) || copies.lacking[p] != want.filling {
				t.Errorf("%s: partition %d has %x, has stored %x, and lacks data: %v", name, p, got.marks(), store.marks[p], copies.lacking[p])
			}
		}
		if filling := k.Metrics.Filling.Load(); filling != 4 {
			t.Errorf("%s: %d copies are being filled", name, filling)
		}
	}
}

func TestRingsOfTwoSizesExchangeNothing(t *testing.T) {
	before, after := doubledRings(t)
	var fetched ring.Epoch
	now := before
	k := New(Options{
		Self: 1, Ring: func() *ring.Ring { return now }, Store: markStore{marks: map[ring.Partition][]byte{}},
		Requests: filledCopies{lacking: map[ring.Partition]bool{}}, NewerRing: func(_ ring.NodeID, epoch ring.Epoch) { fetched = epoch },
	})
	expect := func(by *ring.Ring, want error) {
		t.Helper()
		if _, err := k.send(byRing(t.Context(), by), 1, []byte{opMark, 0, 0}); err != want {
			t.Errorf("a request by %d partitions at a node with %d: %v", by.Q, now.Q, err)
		}
	}
	if err := k.Load(false); err != nil {
		t.Fatal(err)
	}
	expect(before, nil)
	if expect(after, errDoubled); fetched != after.Epoch {
		t.Errorf("the node fetches epoch %d", fetched)
	}
	if err := k.Double(after); err != nil {
		t.Fatal(err)
	}
	now = after
	expect(before, errDoubled)
	expect(after, nil)
}
