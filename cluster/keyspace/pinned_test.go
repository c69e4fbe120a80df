package keyspace

import (
	"fmt"
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned030Purged(t *testing.T) {
	pinned.Open(t).Check("key", purgedKey(2))
}

func TestPinned040Answers(t *testing.T) {
	p := pinned.Open(t)
	p.Check("flags of a list", []byte{flagMore, flagDoubtful})
	p.Check("refusal of a count", []byte(errCounting.Error()))
}

func TestPinned050Scans(t *testing.T) {
	p := pinned.Open(t)
	p.Check("request", scanRequest{db: 18, lo: 1, hi: 2, limit: 3, selects: matchingKeys, pattern: []byte("k*")}.append(nil))
	p.Check("selections and flag", []byte{byte(allRecords), byte(matchingRecords), byte(matchingKeys), flagUnmatched})
	p.Check("cursor", fmt.Append(nil, cursorAt(0x0102030405060708)))
}

func TestPinned060Scans(t *testing.T) {
	pinned.Open(t).Check("request", scanRequest{db: 1, lo: 1, hi: 2, limit: 3, selects: matchingKeys, takesOutrun: true}.append(nil))
}
