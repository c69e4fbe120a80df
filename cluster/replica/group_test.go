package replica

import (
	"strings"
	"testing"
)

// diskWithHeads has a head for each record.
type diskWithHeads struct{ *disk }

func (d diskWithHeads) GetHead(dst, key []byte, _ bool) (head []byte, known, ready bool) {
	record, found, _ := d.Get(nil, key)
	if !found {
		return dst, true, true
	}
	return Describer{}.AppendHead(dst, key, record), true, true
}

func TestAnOutlineHasTheStampOfItsRecord(t *testing.T) {
	r := New(diskWithHeads{newDisk()}, Options{Workers: 1})
	defer r.Close()
	g, k := r.NewGroup(), named("k", 1)
	stamp := func(whole bool) uint64 {
		var s Scratch
		if _, err := g.LoadFor(&s, k, true, whole); err != nil || s.isOutline == whole {
			t.Fatalf("whole: %v, outline: %v, %v", whole, s.isOutline, err)
		}
		return g.Stamp(&s, k)
	}
	var before uint64
	for range 2 {
		if err := apply(t, r, k, 1, strings.Repeat("x", 4096)); err != nil {
			t.Fatal(err)
		}
		if outline, record := stamp(false), stamp(true); outline != record || outline == before {
			t.Errorf("the outline has %x, the record %x, and its former version %x", outline, record, before)
		}
		before = stamp(true)
	}
}
