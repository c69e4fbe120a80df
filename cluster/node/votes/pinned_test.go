package votes

import (
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinned040Abstains(t *testing.T) {
	pinned.Open(t).Check("partitions", setOf([]ring.Partition{0, 3, 17}))
}
