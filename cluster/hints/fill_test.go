package hints

import (
	"testing"

	"kvstore/cluster/ring"
)

// Hints of a target that is down are only checked for their age. No memory is allocated for them.
func TestFillWithoutTarget(t *testing.T) {
	h := newHost(t, maxItems)
	page, _, err := h.s.Page(7, nil, maxItems)
	if err != nil || len(page) != maxItems {
		t.Fatalf("%d hints, %v", len(page), err)
	}
	for _, there := range []bool{false, true} {
		h.holders = func(of *Hint) ([]ring.NodeID, bool, bool) { return []ring.NodeID{of.Target}, false, there }
		var b batch
		if rest := NewReplayer(h.s, h, 7).fill(t.Context(), &b, page); len(rest) > 0 || cap(b.body) > 0 != there {
			t.Errorf("its target there %v: %d hints are left, and room for %d bytes", there, len(rest), cap(b.body))
		}
	}
}
