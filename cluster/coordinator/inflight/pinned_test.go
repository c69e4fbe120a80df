package inflight

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned040Rider(t *testing.T) {
	pinned.Open(t).Check("rider", Rider{Node: 1, Call: 300, Answer: []byte("answer")}.For(2, 3).Append(nil))
}
