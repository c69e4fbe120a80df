package lead

import (
	"testing"

	"kvstore/cluster/coordinator"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("request", appendRequest(nil, &owner.Request{Stamp: 1, Epoch: 2, Partitions: []ring.Partition{3, 4}}))
	p.Check("answers", []byte{owner.Used, owner.Later})
	p.Check("unfinished write", appendUnfinished(nil, coordinator.UnfinishedWrite{DB: 1, Key: []byte("key"), Object: []byte("object")}))
}
