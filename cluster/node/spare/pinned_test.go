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

func TestPinned060Standings(t *testing.T) {
	b, _ := json.Marshal([]any{request{Stops: true, Allow: true}, standing{Stage: waits, Refuses: true, Allowed: true}})
	pinned.Open(t).Check("request and standing", b)
}
