package cache

import (
	"os"
	"testing"
	"time"
)

// TestPopulate populates memory that is partly in use. Blocks must keep their bytes, and Populate
// must stop as soon as rest returns false.
func TestPopulate(t *testing.T) {
	c := New(offHeapSize)
	defer c.Close()
	can := populateMemory(c.region.bytes[:os.Getpagesize()]) == nil
	const blocks = 500
	for offset := range uint64(blocks) {
		h, _ := load(c, 1, offset)
		h.Release()
	}
	steps := 0
	whole := c.Populate(func(took time.Duration) bool {
		if took < 0 {
			t.Errorf("a step took %v", took)
		}
		steps++
		return steps < 2
	})
	if can && steps != 2 || !can && steps != 0 || whole {
		t.Errorf("%d steps, to be ended by the second; whole: %v", steps, whole)
	}
	steps = 0
	whole = c.Populate(func(time.Duration) bool { steps++; return true })
	perShard := (len(c.region.bytes)/len(c.shards) + PopulateStep - 1) / PopulateStep
	if can && steps != len(c.shards)*perShard || whole != can {
		t.Errorf("%d steps for %d shards of %d each; whole: %v", steps, len(c.shards), perShard, whole)
	}
	for offset := range uint64(blocks) {
		h, hit := load(c, 1, offset)
		if !hit || !intact(h.Data(), 1, offset) {
			t.Fatalf("block %d: there %v, intact %v", offset, hit, hit && intact(h.Data(), 1, offset))
		}
		h.Release()
	}
	checkRings(t, c)
}

// TestPopulateOnTheHeap checks that Populate does nothing for a cache on the Go heap.
func TestPopulateOnTheHeap(t *testing.T) {
	c := New(1 << 20)
	defer c.Close()
	if c.Populate(func(time.Duration) bool { t.Error("a step"); return false }) {
		t.Error("Populate reports success without memory")
	}
}
