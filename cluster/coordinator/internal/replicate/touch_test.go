package replicate_test

import (
	"testing"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/merkle"
	"kvstore/cluster/vclock/hlc"
)

// A leader that is cut off stops in time, even by a clock that is ahead, and by a ring that is twice as large.
func TestLeaderStopsBeforeItIsAbandoned(t *testing.T) {
	for members := 3; members <= 512; members++ {
		if last := replicate.TouchWithin(2*members) + hlc.MaxAhead; last > merkle.LastWriteWithin(members) {
			t.Fatalf("one of %d members writes for %v, and is abandoned after %v", members, last, merkle.LastWriteWithin(members))
		}
	}
}
