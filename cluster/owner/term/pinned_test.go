package term

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("header", encode(nil, header{Epoch: 1, Clock: 2, Wall: 3}))
	p.Check("questions", encode(nil, []question{{Partition: 1, Term: 2, Candidate: true}}))
	p.Check("answers", encode(nil, []answer{{Valid: true, Role: Votes, Promised: 1, Edition: 2}, {Granted: true, Role: Abstains}}))
	p.Check("record", encode(nil, record{State: durable{Promised: 1, Role: Abstains, LateFrom: 2}, Cluster: 3, Incarnation: 4, Synced: true}))
}
