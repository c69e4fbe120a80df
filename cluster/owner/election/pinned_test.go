package election

import (
	"fmt"
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned070Messages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("kinds", fmt.Appendf(nil, "%d", []Kind{Status, PreVote, PreVoteGranted, TimeoutNow, Inquiry, Redirects, Preferred, Appointed}))
	p.Check("two", encode([]Message{{Partition: 300, Kind: Redirects, Term: 3, Leader: 4, Subject: 5}, {Kind: PreVote}}))
}
