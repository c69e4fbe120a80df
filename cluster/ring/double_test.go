package ring

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// doubled returns the ring after both steps of a doubling, each of which has been encoded.
func doubled(t *testing.T, r *Ring) *Ring {
	t.Helper()
	prepared := must(t)(Prepare(r))
	return must(t)(Decode(must(t)(Double(must(t)(Decode(prepared.Encode())), prepared)).Encode()))
}

func TestDoublingKeepsEverySlotAtItsNodes(t *testing.T) {
	for _, q := range []int{1, 4, 256} {
		before := founded(t, 5, Options{Partitions: q})
		for before.Q < MaxPartitions {
			r := doubled(t, before)
			if r.Q != 2*before.Q || r.FirstQ() != q || len(r.Transfers) > 0 || r.Preparing {
				t.Fatalf("%d partitions of first %d after %d, %d transfers", r.Q, r.FirstQ(), before.Q, len(r.Transfers))
			}
			checkHalves(t, before, r)
			before = r
		}
		if _, err := Prepare(before); err == nil || !strings.Contains(err.Error(), "cannot have more") {
			t.Errorf("at the limit: %v", err)
		}
	}
}

func checkHalves(t *testing.T, before, r *Ring) {
	t.Helper()
	next := 0
	for p := range r.InOrder() {
		first, last := r.SlotRange(p)
		whole := before.OfSlot(first)
		begins, _ := before.SlotRange(whole)
		origin, _ := r.Origin(p)
		switch {
		case int(first) != next || r.OfSlot(first) != p || r.OfSlot(last) != p:
			t.Fatalf("partition %d of %d has the slots from %d to %d, want those from %d", p, r.Q, first, last, next)
		case before.Enclosing(p) != whole || (p == whole) != (first == begins) || p != whole && origin != whole:
			t.Fatalf("partition %d of %d is a half of %d, and its origin is %d", p, r.Q, whole, origin)
		case !slices.Equal(r.Replicas(p), before.Replicas(whole)) || !slices.Equal(r.Fallbacks(p, nil), before.Fallbacks(whole, nil)):
			t.Fatalf("partition %d of %d has other nodes than %d had", p, r.Q, whole)
		}
		next = int(last) + 1
	}
	if next != Slots {
		t.Fatalf("%d partitions have %d slots", r.Q, next)
	}
}

func TestOnlyThePreparedRingIsDoubled(t *testing.T) {
	r := founded(t, 4, Options{})
	prepared := must(t)(Prepare(r))
	later := must(t)(Renew(prepared))
	if later.Preparing {
		t.Error("the next ring still prepares")
	}
	for _, other := range []*Ring{r, later, must(t)(Prepare(later))} {
		if _, err := Double(other, prepared); !errors.Is(err, ErrStale) {
			t.Errorf("epoch %d: %v", other.Epoch, err)
		}
	}
	moving, _ := mustReplan(t, r, Weight{r.Members[0].ID, 0.5})
	if _, err := Prepare(moving); err == nil || !strings.Contains(err.Error(), "moving") {
		t.Errorf("with transfers: %v", err)
	}
}

func TestPlanSpreadsTheHalves(t *testing.T) {
	r := founded(t, 9, Options{Partitions: 2})
	if m, replicas := r.Sparse(); m == nil || replicas != 0 {
		t.Fatalf("6 replicas on 9 members: the sparsest has %d", replicas)
	}
	for range 4 {
		r = doubled(t, r)
	}
	r, _ = mustReplan(t, r, Commit{})
	r = finishAll(t, r)
	checkBalanced(t, r)
	if m, replicas := r.Sparse(); m != nil {
		t.Errorf("96 replicas on 9 members: %s has %d", m.Name, replicas)
	}
	if built := first(Build(r, r.Members, Options{})); r.Doublings != 4 || built.Doublings != 4 {
		t.Errorf("later rings have %d and %d doublings", r.Doublings, built.Doublings)
	}
	for q, joins := range map[int]bool{1: false, 2: true, 8: true, 32: true, 64: false} {
		if err := r.CheckPartitions(q); (err == nil) != joins {
			t.Errorf("a node with the setting %d: %v", q, err)
		}
	}
}
