package lead

import (
	"testing"

	"kvstore/cluster/coordinator"
	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("request", request{stamp: 1, epoch: 2, of: []ring.Partition{3, 4}}.append(nil))
	p.Check("answers", []byte{ran, elsewhere})
	p.Check("unfinished write", appendBegun(nil, coordinator.UnfinishedWrite{DB: 1, Key: []byte("key"), Object: []byte("object")}))
}
