package expiry

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned070Spans(t *testing.T) {
	pinned.Open(t).Check("span", Span{1, 300, 2e12, 2e12 + 5}.Append(nil))
}
