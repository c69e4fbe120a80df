package lag

import (
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinned040Marks(t *testing.T) {
	now := time.Unix(1e9, 0)
	all := map[string]marks{"east": {1: now, 2: now.Add(-time.Second)}, "west": {}}
	pinned.Open(t).Check("marks", encode(all, func(id ring.NodeID) bool { return id == 2 }, now))
}

func TestPinned060Movement(t *testing.T) {
	pinned.Open(t).Check("question and member", []byte{withMovement, byte(movement)})
}
