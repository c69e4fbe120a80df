package keyspace

import (
	"testing"

	"kvstore/cluster/ring"
)

// The cursors of release 0.4.0.
func releasedCursorAt(t ring.Token) uint64 { return uint64(t>>24)<<15 | 0x5a3d }

func releasedTokenAt(cursor uint64) ring.Token {
	if cursor < 1<<53 && cursor&(1<<15-1) == 0x5a3d {
		return ring.Token(cursor>>15) << 24
	}
	return ring.Token(cursor)
}

// A cursor leads back to its place, and any other number is a token.
func TestCursors(t *testing.T) {
	_, first := parseCursor(0)
	for _, at := range []ring.Token{groupSize, 0x5a * groupSize, 12345 * groupSize, ring.TokenEnd - groupSize} {
		c := first.at(at)
		if got, next := parseCursor(c); got != at || next != first || c >= 1<<46 {
			t.Errorf("token %x has the cursor %x, which leads to %x", at, c, got)
		}
		if got := releasedTokenAt(c); got > at {
			t.Errorf("the release skips from %x to %x", at, got)
		}
		if got, next := parseCursor(releasedCursorAt(at)); got != at || releasedTokenAt(next.at(at)) != at {
			t.Errorf("the release's cursor of %x leads to %x, and is answered by %x", at, got, next.at(at))
		}
	}
	for _, at := range []ring.Token{1, groupSize + 1, ring.TokenEnd - 1} {
		if got, _ := parseCursor(uint64(at)); got != at {
			t.Errorf("the plain cursor of token %x leads to %x", at, got)
		}
	}
}
