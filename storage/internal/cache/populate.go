package cache

import (
	"os"
	"time"
)

// PopulateStep is the amount of memory requested at once: a huge page, the smallest unit that some
// systems provide.
const PopulateStep = 2 << 20

// Populate makes the system allocate the memory of the rings, in the order in which they fill. The
// first access to a page costs a page fault. In a virtual machine whose host must find the memory
// too, that takes several milliseconds for a huge page. Without Populate an Alloc pays for it,
// while other goroutines wait for the mutex of the shard.
//
// After each step Populate calls rest with the time that the step took, and stops if rest returns
// false. It returns at once if the cache is on the Go heap, and stops if the system does not
// support the call or has no memory left. whole reports whether all memory is allocated.
func (c *Cache) Populate(rest func(took time.Duration) bool) (whole bool) {
	if !c.region.mapped {
		return false
	}
	all := c.region.bytes
	ring, page := len(all)/len(c.shards), os.Getpagesize()
	for begin := 0; begin < ring; begin += PopulateStep {
		for shard := range c.shards {
			from := (shard*ring + begin) &^ (page - 1)
			to := shard*ring + min(begin+PopulateStep, ring)
			began := time.Now()
			if populateMemory(all[from:to]) != nil || !rest(time.Since(began)) {
				return false
			}
		}
	}
	return true
}
