package reread

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned060Flags(t *testing.T) { pinned.Open(t).Check("one moment", []byte{oneMoment}) }

func TestPinned090Flags(t *testing.T) { pinned.Open(t).Check("since a moment", []byte{sinceMoment}) }
