package collection

import (
	"testing"

	"kvstore/cluster/vclock"
)

// The commands of a transaction together reserve a small multiple of what their edits need.
func TestEditMemoryIsNotReportedAgain(t *testing.T) {
	s := newStored(t)
	for range 2 { // the second transaction reuses the copy
		s.run(vclock.TypeList, func(c *Copy) {
			sum, largest := 0, 0
			for range 200 {
				c.Push(false, make([]byte, 100))
				bytes := c.EditMemory()
				sum, largest = sum+bytes, max(largest, bytes)
			}
			if need := (editCopies - 2) * len(c.log); largest < need*3/4 || sum > 6*need {
				t.Errorf("%d bytes at most and %d in all, for edits that need %d", largest, sum, need)
			}
		})
	}
}
