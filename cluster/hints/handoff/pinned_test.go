package handoff

import (
	"testing"

	"kvstore/tests/pinned"
)

// Package hints pins the batch around the digests.
func TestPinned040Offer(t *testing.T) {
	pinned.Open(t).Check("digest", digestOf([]byte("object")))
}
