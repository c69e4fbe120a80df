package span

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned060Counts(t *testing.T) {
	pinned.Open(t).Check("counts", (&Counts{0: 1, 3: 300, slotBits: 2}).Append(nil))
}
