package keyspace

import (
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
