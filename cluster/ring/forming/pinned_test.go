package forming

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("request", (&Request{Cluster: 1, Founder: 2, Void: []uint64{3, 4}}).Append(nil))
	p.Check("answer", (&Answer{In: 1, Promise: Promise{Cluster: 2, Founder: 3}}).Append(nil))
}
