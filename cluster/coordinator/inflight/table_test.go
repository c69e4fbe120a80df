package inflight

import (
	"testing"

	"kvstore/cluster/op"
)

// The memory of waiting requests is bounded. Requests that have begun may exceed the bound. Large
// requests have a bound of their own, so that small ones do not wait for them.
func TestPendingIsBoundedInBytes(t *testing.T) {
	for _, c := range []struct{ size, most, other int }{
		{op.Large, MaxBytes, 8 * op.Large},
		{8 * op.Large, maxLargeBytes, op.Large},
	} {
		var p Table
		w := new(parked)
		var ids []uint64
		for id, ok := p.Add(w, c.size); ok; id, ok = p.Add(w, c.size) {
			ids = append(ids, id)
		}
		if len(ids) != c.most/c.size {
			t.Errorf("%d requests of %d bytes are admitted, want %d", len(ids), c.size, c.most/c.size)
		}
		if small := c.size == op.Large; p.full.Load() != small {
			t.Errorf("full is %v with %d bytes each", !small, c.size)
		}
		if _, ok := p.AddBegun(w, c.size); !ok {
			t.Error("a request that has begun is refused")
		}
		if !p.full.Load() {
			if _, ok := p.Add(w, c.other); !ok {
				t.Errorf("a request of %d bytes is refused because of those of %d", c.other, c.size)
			}
		}
	}
}

// A request that grows beyond Large counts as a large one from then on.
func TestPendingCountsGrowingRequests(t *testing.T) {
	var p Table
	id, _ := p.Add(new(parked), 5)
	p.Grow(id, 10)
	if p.bytes != 15 || p.large != 0 {
		t.Errorf("%d and %d bytes, want 15 and none", p.bytes, p.large)
	}
	p.Grow(id, op.Large)
	if p.bytes != 0 || p.large != op.Large+15 {
		t.Errorf("%d and %d bytes, want all of them counted as large", p.bytes, p.large)
	}
	p.Remove(id)
	p.Grow(id, 1) // its id is free already
	p.Remove(id)
	if p.bytes != 0 || p.large != 0 || p.full.Load() {
		t.Errorf("at the end: %d and %d bytes, full %v", p.bytes, p.large, p.full.Load())
	}
}

func TestAnswerToAnEarlierProcessFindsNoRequest(t *testing.T) {
	var before, after Table
	for range 10 {
		old, _ := before.Add(new(parked), 0)
		if id, _ := after.Add(new(parked), 0); after.Find(id) == nil || after.Find(old) != nil {
			t.Fatalf("the ids are %#x and %#x", old, id)
		}
	}
}
