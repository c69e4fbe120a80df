package replica

import (
	"testing"

	"kvstore/cluster/ring"
)

func TestWriteThatAFlushHasOvertakenIsNoKey(t *testing.T) {
	r := New(newDisk(), Options{Workers: 1})
	defer r.Close()
	r.Flush(0, 20)
	if err := apply(t, r, named("a", 1), 10, "x"); err != nil {
		t.Fatal(err)
	}
	if keys, err := r.Count(t.Context(), 0, 0, ring.Slots-1); keys.Living != 0 || err != nil {
		t.Errorf("%d keys, %v", keys.Living, err)
	}
}
