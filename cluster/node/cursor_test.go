package node

import (
	"fmt"
	"testing"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// Some of the 20,000 keys of one slot share a group, so pages end in all possible ways.
func TestScanReturnsEachKeyOnceAndCursorsOf46Bits(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := openAlone(t)
	const keys = 20_000
	slot := ring.SlotOf([]byte("{t}"))
	for i := range keys {
		n.put(t, 0, fmt.Sprint("{t}", i), nil)
	}
	for _, count := range []int{1, 10, 3000} {
		found := map[string]int{}
		q := keyspace.Query{Slots: []ring.SlotRange{{First: slot, Last: slot}}, Count: count}
		for pages := 0; ; pages++ {
			page, err := n.Keyspace.Scan(t.Context(), q)
			if err != nil || pages > 2*keys {
				t.Fatalf("COUNT %d: page %d: %v", count, pages, err)
			}
			for _, k := range page.Keys {
				found[string(k)]++
			}
			if page.Cursor >= 1<<46 {
				t.Fatalf("COUNT %d: cursor %d", count, page.Cursor)
			}
			if q.Cursor = page.Cursor; q.Cursor == 0 {
				break
			}
		}
		for k, times := range found {
			if times != 1 {
				t.Errorf("COUNT %d: %s was returned %d times", count, k, times)
			}
		}
		if len(found) != keys {
			t.Errorf("COUNT %d: %d keys", count, len(found))
		}
	}
}

// A cursor may be the token of any key.
func TestTokensAsCursors(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	for i := range 100 {
		n.put(t, 0, fmt.Sprint(i), nil)
	}
	q := keyspace.Query{Slots: ring.AllSlots(), Count: 1000}
	all, err := n.Keyspace.Scan(t.Context(), q)
	if err != nil || len(all.Keys) != 100 {
		t.Fatalf("%d keys, %v", len(all.Keys), err)
	}
	for i, k := range all.Keys[1:] {
		q.Cursor = uint64(ring.TokenOf(0, all.Keys[i])) + 1
		page, err := n.Keyspace.Scan(t.Context(), q)
		if err != nil || len(page.Keys) != 99-i || string(page.Keys[0]) != string(k) {
			t.Errorf("behind key %d come %d, %v", i, len(page.Keys), err)
		}
	}
}
