package keyspace

import (
	"testing"

	"kvstore/cluster/ring"
)

// A cursor leads back to its place, and any other number is a token.
func TestCursors(t *testing.T) {
	for _, at := range []ring.Token{groupSize, 0x5a * groupSize, 12345 * groupSize, ring.TokenEnd - groupSize} {
		c := cursorAt(at)
		if got := parseCursor(c); got != at || c >= 1<<46 {
			t.Errorf("token %x has the cursor %x, which leads to %x", at, c, got)
		}
	}
	for _, at := range []ring.Token{1, groupSize + 1, ring.TokenEnd - 1} {
		if got := parseCursor(uint64(at)); got != at {
			t.Errorf("the plain cursor of token %x leads to %x", at, got)
		}
	}
}
