package keyspace

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned030Purged(t *testing.T) {
	pinned.Open(t).Check("key", purgedKey(2))
}
