package spare

import (
	"encoding/json"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinned050Standings(t *testing.T) {
	b, _ := json.Marshal([]standing{{Stage: stays, Reliable: []ring.Partition{1, 300}}, {Stage: waits}, {Stage: goes}})
	pinned.Open(t).Check("standings", b)
}
