package keyspace

import (
	"testing"

	"kvstore/cluster/ring"
)

// A cursor leads back to its place, and any other number is a token.
func TestCursors(t *testing.T) {
	for _, at := range []ring.Token{0, groupSize, 12345 * groupSize, ring.TokenEnd - groupSize} {
		c := cursorAt(at)
		if got := tokenAt(c); got != at || c == 0 || c >= 1<<cursorBits {
			t.Errorf("token %x has the cursor %x, which leads to %x", at, c, got)
		}
	}
	for _, at := range []ring.Token{1, groupSize + 1, ring.TokenEnd - 1} {
		if got := tokenAt(uint64(at)); got != at {
			t.Errorf("the plain cursor of token %x leads to %x", at, got)
		}
	}
}
