package replica

import (
	"sync/atomic"

	"kvstore/cluster/ring"
)

// slotsPerGroup is the size of a partition in a ring that has 256.
const slotsPerGroup = ring.Slots / 256

// slotSums has a number for each slot. It also keeps the sums of groups of slots, because a cache adds up all
// slots many times a second. Its methods may be called concurrently.
type slotSums struct {
	slots  [ring.Slots]atomic.Int64
	groups [ring.Slots / slotsPerGroup]atomic.Int64
}

func (s *slotSums) at(slot ring.Slot) int64 { return s.slots[slot].Load() }

func (s *slotSums) add(slot ring.Slot, n int64) {
	s.slots[slot].Add(n)
	s.groups[slot/slotsPerGroup].Add(n)
}

func (s *slotSums) set(slot ring.Slot, n int64) {
	s.groups[slot/slotsPerGroup].Add(n - s.slots[slot].Swap(n))
}

// sum includes both first and last.
func (s *slotSums) sum(first, last ring.Slot) (n int64) {
	for i, end := int(first), int(last)+1; i < end; {
		if i%slotsPerGroup == 0 && i+slotsPerGroup <= end {
			n, i = n+s.groups[i/slotsPerGroup].Load(), i+slotsPerGroup
		} else {
			n, i = n+s.slots[i].Load(), i+1
		}
	}
	return n
}
